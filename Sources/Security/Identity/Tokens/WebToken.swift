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
    let issuer: String?
    private let payload: [UInt8]

    /// Reads only what is needed to check the signature, in one pass, because anyone can send a token.
    package init?(_ text: String) {
        guard text.hasPrefix("ey"), text.utf8.count <= Self.byteLimit else { return nil }
        let parts = text.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        let decoded = parts.prefix(4).compactMap {
            $0.isEmpty ? [] : Base64URL.decode(String(decoding: $0, as: UTF8.self))
        }
        guard parts.count == 3, decoded.count == 3,
            let header = Self.members(["alg", "kid", "crit"], of: decoded[0]),
            let claims = Self.members(["iss"], of: decoded[1]), let algorithm = header["alg"] ?? nil
        else { return nil }
        (self.algorithm, keyID, hasCriticalHeader) = (
            algorithm, header["kid"] ?? nil, header.keys.contains("crit")
        )
        (signed, signature) = (Array(text.utf8.dropLast(parts[2].count + 1)), decoded[2])
        (issuer, payload) = (claims["iss"] ?? nil, decoded[1])
    }

    /// Returns the first member with each of these names. Its value is nil unless it is a string.
    private static func members(_ names: [String], of object: [UInt8]) -> [String: String?]? {
        let quotedNames = names.map { (name: $0, quoted: Array("\"\($0)\"".utf8)) }
        return object.withUnsafeBufferPointer { text -> [String: String?]? in
            var scanner = JSONScanner(text)
            guard scanner.kind == .object else { return nil }
            var found: [String: String?] = [:]
            // Names are compared as bytes, because decoding escapes is slow.
            scanner.members { key, value in
                let bytes = value.quoted(key)
                for (name, quoted) in quotedNames where quoted.count == bytes.count {
                    guard bytes.elementsEqual(quoted), !found.keys.contains(name) else { continue }
                    found[name] = .some(value.string())
                }
            }
            return scanner.isComplete ? found : nil
        }
    }

    /// Call this only if the token is known to come from a provider.
    package func parseClaims() -> Claims? {
        Claims(parsing: payload).flatMap { $0["iss"]?.text == issuer ? $0 : nil }
    }
}
