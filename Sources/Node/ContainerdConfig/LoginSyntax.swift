import Access
import NodeConfig
import Support
import Upstream

/// Parses logins and server names as containerd's files write them.
enum LoginSyntax {
    static let dockerHubServer = "registry-1.docker.io"
    private static let dockerHubAliases = ["docker.io", "index.docker.io"]

    /// Returns the server for a host or a URL, in the form of `ContainerdLogin.server`.
    static func server(_ address: String) -> String? {
        let url = try? UpstreamURL(parsing: address.contains("://") ? address : "https://\(address)")
        return (url?.origin.authority).map { dockerHubAliases.contains($0) ? dockerHubServer : $0 }
    }

    /// Returns the registry of a directory in the hosts directory, or nil for `_default`.
    static func registry(ofDirectory name: String) -> String? {
        if name == "_default" { return nil }
        return name.hasSuffix("_") ? String(name.dropLast()).replacing("_", with: ":") : name
    }

    /// Returns the secret of an `auth` table, with containerd's precedence, or nil if the table is empty.
    /// - Throws: `CommandFailure`, which quotes nothing from the table.
    static func secret(ofAuth table: [String: TOMLNode]) throws -> ContainerdLogin.Secret? {
        func text(_ key: String) -> String? {
            value(of: key, in: table)?.stringValue.flatMap { $0.isEmpty ? nil : $0 }
        }
        if let user = text("username") { return .password(user: user, password: text("password") ?? "") }
        if let token = text("identitytoken") { return .identityToken(token) }
        guard let auth = text("auth") else { return nil }
        guard let secret = password(encoded: auth) else {
            throw CommandFailure(.badData, "auth is not USER:PASSWORD in Base64")
        }
        return secret
    }

    /// Returns the secret in the Authorization header of a `hosts.toml` table, if it is Basic or Bearer.
    static func secret(ofHeaderIn table: [String: TOMLNode]) -> ContainerdLogin.Secret? {
        let header = value(of: "authorization", in: table["header"]?.members ?? [:])
        let words = (header?.stringValue ?? header?.stringValues.first ?? "").split(separator: " ")
        guard words.count == 2, words[1].utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else { return nil }
        switch words[0].lowercased() {
        case "basic": return password(encoded: String(words[1]))
        case "bearer": return .bearer(String(words[1]))
        default: return nil
        }
    }

    /// containerd ignores the case of keys.
    private static func value(of key: String, in table: [String: TOMLNode]) -> TOMLNode? {
        table[key] ?? table.filter { $0.key.lowercased() == key }.min { $0.key < $1.key }?.value
    }

    private static func password(encoded: String) -> ContainerdLogin.Secret? {
        guard let bytes = Base64.decode(encoded.filter { !$0.isNewline }),
            let colon = bytes.firstIndex(of: UInt8(ascii: ":")),
            let user = String(validating: bytes[..<colon], as: UTF8.self),
            let password = String(validating: bytes[(colon + 1)...], as: UTF8.self)
        else { return nil }
        return user.isEmpty ? .identityToken(password) : .password(user: user, password: password)
    }
}
