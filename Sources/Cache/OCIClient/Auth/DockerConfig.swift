import FeatureSettings
import OCI
import Routing
import Support

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder

/// The credentials in docker's `config.json` (docker/cli, "docker login", "Credential stores") or podman's
/// `auth.json` (containers-auth.json(5)). For each registry, it selects the entry that these programs would
/// use.
public struct DockerConfig: Sendable, Equatable {
    private var fixed: [RegistryHost: RegistryCredential] = [:]
    /// The credentials of namespaces and repositories, by registry and path.
    private var narrower: [RegistryHost: [String: RegistryCredential]] = [:]
    private var helpers: [RegistryHost: RegistryCredential] = [:]
    private var store: String?

    /// - Throws: `DockerConfigError` naming the invalid entry. Entries without a secret are skipped, because
    ///   docker leaves them for registries whose secret is in a credential store.
    public init(parsing text: String) throws(DockerConfigError) {
        let wire: Wire
        do { wire = try JSONDecoder().decode(Wire.self, from: Data(text.utf8)) } catch {
            guard case .typeMismatch(_, let location)? = error as? DecodingError, !location.codingPath.isEmpty
            else {
                throw DockerConfigError("not a JSON object in the format that docker login writes")
            }
            let key = location.codingPath.map(\.stringValue).joined(separator: " > ")
            throw DockerConfigError("\(QuotedText(key)) does not have the format that docker login writes")
        }
        for (location, entry) in Self.ranked(wire.auths) {
            guard let credential = try entry.credential(location.key) else { continue }
            if location.path.isEmpty {
                if fixed[location.host] == nil { fixed[location.host] = credential }
            } else if narrower[location.host]?[location.path] == nil {
                narrower[location.host, default: [:]][location.path] = credential
            }
        }
        for (location, name) in Self.ranked(wire.credHelpers) where location.path.isEmpty {
            try Self.check(helper: name)
            if helpers[location.host] == nil {
                helpers[location.host] = .helper(name: name, server: location.key)
            }
        }
        store = wire.credsStore.flatMap { $0.isEmpty ? nil : $0 }
        if let store { try Self.check(helper: store) }
    }

    /// Returns the credentials for a registry from its own helper, else the credential store, else the file
    /// itself, where a namespace or repository may have its own entry.
    public func credential(for host: RegistryHost) -> RegistryCredential? {
        let paths = narrower[host] ?? [:]
        // Docker applies a namespace's or repository's entry to the whole registry.
        let general = fixed[host] ?? (paths.count == 1 ? paths.values.first : nil)
        if case .helper(let name, let server)? = helpers[host] {
            return Self.helper(name, server, or: general)
        }
        let stored = store.map { Self.helper($0, Self.server(of: host), or: general) } ?? general
        return paths.isEmpty ? stored : .byPath(paths, otherwise: stored)
    }

    private static func helper(
        _ name: String, _ server: String, or general: RegistryCredential?
    ) -> RegistryCredential {
        guard let general else { return .helper(name: name, server: server) }
        return .stored(name: name, server: server, otherwise: general)
    }

    /// Returns the name under which docker stores a registry's secret: the host name, except for Docker Hub.
    public static func server(of host: RegistryHost) -> String {
        host == .dockerHub ? "https://index.docker.io/v1/" : host.text
    }

    /// Returns the entries for registries, namespaces and repositories, in the order in which docker and
    /// podman try them.
    private static func ranked<Entry>(_ entries: [String: Entry]?) -> [(DockerConfigKey, Entry)] {
        (entries ?? [:]).compactMap { key, entry in DockerConfigKey(key).map { ($0, entry) } }
            .sorted { ($0.0.rank, $0.0.key) < ($1.0.rank, $1.0.key) }
    }

    private static func check(helper name: String) throws(DockerConfigError) {
        guard CredentialHelperName.isValid(name) else {
            throw DockerConfigError("\(QuotedText(name)) is not a valid credential helper name")
        }
    }
}

/// An invalid docker `config.json`. The error never includes a secret.
public struct DockerConfigError: Error, Equatable, CustomStringConvertible {
    public let reason: String

    init(_ reason: String) { self.reason = String(reason.prefix(500)) }

    public var description: String { reason }
}

private struct Wire: Decodable {
    struct Entry: Decodable {
        var auth: String?
        var username: String?
        var password: String?
        var identitytoken: String?
        var registrytoken: String?

        func credential(_ server: String) throws(DockerConfigError) -> RegistryCredential? {
            if let registrytoken, !registrytoken.isEmpty { return .fixed(.bearer(token: registrytoken)) }
            if let identitytoken, !identitytoken.isEmpty { return .identityToken(identitytoken) }
            guard let auth, !auth.isEmpty else {
                guard let username, let password, !username.isEmpty else { return nil }
                return .fixed(.basic(user: username, password: password))
            }
            guard let bytes = Base64.decode(auth), let text = String(validating: bytes, as: UTF8.self),
                let colon = text.utf8.firstIndex(of: UInt8(ascii: ":"))
            else {
                throw DockerConfigError(
                    "the entry of \(server) has an \"auth\" that is not base64 of user:password")
            }
            let password = Substring(text.utf8[colon...].dropFirst()).drop { $0 == "\0" }
            return .fixed(
                .basic(
                    user: String(text[..<colon]),
                    password: String(password.reversed().drop { $0 == "\0" }.reversed())))
        }
    }

    var auths: [String: Entry]?
    var credHelpers: [String: String]?
    var credsStore: String?
}
