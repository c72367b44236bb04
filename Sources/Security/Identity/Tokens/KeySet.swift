import Certificates
import Gossip
import Support

/// The signature keys of a JSON Web Key Set (RFC 7517).
package struct KeySet: Sendable {
    private struct Entry: Decodable {
        var kty: String?, kid: String?, alg: String?, use: String?, crv: String?
        var n: String?, e: String?, x: String?, y: String?
    }

    package static let byteLimit: Int64 = 1 << 20
    /// Only asymmetric algorithms: with HS256, a public key would serve as the secret.
    static let algorithms = [
        "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA",
    ]

    let bytes: [UInt8]
    private let keys: [(id: String?, algorithm: String?, key: PublicKey)]

    /// Skips keys of other types. Returns nil if none is left.
    package init?(parsing bytes: [UInt8]) {
        struct Document: Decodable { var keys: [Entry] }
        let entries =
            bytes.count <= Self.byteLimit
            ? (try? JSONCoding.decode(Document.self, from: bytes))?.keys ?? [] : []
        keys = entries.filter { $0.use ?? "sig" == "sig" }.prefix(256).compactMap { entry in
            Self.der(of: entry).flatMap { try? PublicKey(der: $0) }.map { (entry.kid, entry.alg, $0) }
        }
        guard !keys.isEmpty else { return nil }
        self.bytes = bytes
    }

    /// Blocks.
    init?(file: String) {
        guard let text = try? TextFile(file).text else { return nil }
        self.init(parsing: Array(text.utf8))
    }

    private static func der(of entry: Entry) -> [UInt8]? {
        func number(_ text: String?) -> [UInt8] {
            text.flatMap { Base64URL.decode(String($0.prefix { $0 != "=" })) } ?? []
        }
        func id(_ hex: String) -> [UInt8] { DER.encode(DER.objectID, Hex.decode(hex) ?? []) }
        let curves = ["P-256": "2a8648ce3d030107", "P-384": "2b81040022", "P-521": "2b81040023"]
        let (algorithm, key): ([UInt8], [UInt8])
        switch (entry.kty, entry.crv) {
        case ("RSA", _):
            algorithm = id("2a864886f70d010101") + [5, 0]
            key = DER.encode(
                DER.sequence, DER.encode(unsigned: number(entry.n)) + DER.encode(unsigned: number(entry.e)))
        case ("EC", let curve?):
            (algorithm, key) = (
                id("2a8648ce3d0201") + id(curves[curve] ?? ""), [4] + number(entry.x) + number(entry.y)
            )
        case ("OKP", "Ed25519"): (algorithm, key) = (id("2b6570"), number(entry.x))
        default: return nil
        }
        return DER.encode(
            DER.sequence, DER.encode(DER.sequence, algorithm) + DER.encode(DER.bitString, [0] + key))
    }

    func hasKey(_ id: String?) -> Bool { id != nil && keys.contains { $0.id == id } }

    package func verifies(_ token: WebToken) -> Bool {
        let (algorithm, signature) = (token.algorithm, token.signature)
        guard Self.algorithms.contains(algorithm) else { return false }
        let hash: PublicKey.Hash =
            algorithm.hasSuffix("384") ? .sha384 : algorithm.hasSuffix("512") ? .sha512 : .sha256
        return keys.contains { id, bound, key in
            guard token.keyID == nil || id == token.keyID, bound ?? algorithm == algorithm else {
                return false
            }
            switch (key.kind, algorithm) {
            case (.rsa(2048...8192), _)
            where algorithm.dropFirst().hasPrefix("S") && !algorithm.hasPrefix("E"):
                return key.verifies(
                    signature, of: token.signed, hash: hash, usesPSS: algorithm.hasPrefix("P"))
            case (.ecdsa(256), "ES256"), (.ecdsa(384), "ES384"), (.ecdsa(521), "ES512"):
                let half = signature.count / 2
                let der = DER.encode(
                    DER.sequence,
                    DER.encode(unsigned: signature[..<half]) + DER.encode(unsigned: signature[half...]))
                return key.verifies(der, of: token.signed, hash: hash)
            case (.ed25519, "EdDSA"): return key.verifies(signature, of: token.signed)
            default: return false
            }
        }
    }
}
