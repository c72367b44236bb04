import Gossip
import Support

/// A JSON Web Token in compact form (RFC 7519) whose signature has not been checked.
package struct WebToken: Sendable {
    package static let byteLimit = 16 << 10

    let algorithm: String
    let keyID: String?
    /// Whether the header demands extensions, none of which are supported.
    let hasCriticalHeader: Bool
    let signed: [UInt8]
    let signature: [UInt8]
    /// The members of nested objects are named with dots, such as `kubernetes.io.namespace`.
    private(set) var claims: [String: JSONValue] = [:]

    package init?(_ text: String) {
        guard text.hasPrefix("ey"), text.utf8.count <= Self.byteLimit else { return nil }
        let parts = text.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        let decoded = parts.prefix(4).compactMap {
            $0.isEmpty ? [] : Base64URL.decode(String(decoding: $0, as: UTF8.self))
        }
        guard parts.count == 3, decoded.count == 3, let header = JSONValue.object(parsing: decoded[0]),
            let payload = JSONValue.object(parsing: decoded[1]), let algorithm = header["alg"]?.text
        else { return nil }
        (self.algorithm, keyID, hasCriticalHeader) = (algorithm, header["kid"]?.text, header["crit"] != nil)
        (signed, signature) = (Array(text.utf8.dropLast(parts[2].count + 1)), decoded[2])
        add(payload, prefix: "")
    }

    private mutating func add(_ object: [String: JSONValue], prefix: String) {
        for (name, value) in object.sorted(by: { $0.key < $1.key })
        where !name.utf8.contains(UInt8(ascii: "=")) {
            if case .object(let inner) = value {
                add(inner, prefix: prefix + name + ".")
            } else {
                claims[prefix + name] = value
            }
        }
    }

    var issuer: String? { claims["iss"]?.text }
}
