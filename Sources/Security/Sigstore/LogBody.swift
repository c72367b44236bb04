import Certificates
import Support

import struct FoundationEssentials.Data

/// What a log entry records, in the kinds hashedrekord 0.0.1 and 0.0.2, dsse 0.0.1 and 0.0.2, and intoto 0.0.2.
struct LogBody: Decodable {
    private struct Hash: Decodable { var algorithm: String, value: String }
    private struct Spec: Decodable {
        struct Hashed: Decodable { var hash: Hash }
        struct Content: Decodable { var content: Data }
        struct Signed: Decodable { var content: Data, publicKey: Content }
        struct Second: Decodable {
            struct Hashed: Decodable { var algorithm: String, digest: Data }
            struct Verifier: Decodable { var x509Certificate: RawBytes }
            struct Signed: Decodable { var content: Data, verifier: Verifier }
            var data: Hashed, signature: Signed
        }
        struct SecondEnveloped: Decodable { var payloadHash: Second.Hashed, signatures: [Second.Signed] }
        struct Enveloped: Decodable { var signature: Data, verifier: Data }
        struct InToto: Decodable {
            struct Signed: Decodable { var sig: Data, publicKey: Data }
            struct Envelope: Decodable { var signatures: [Signed] }
            var envelope: Envelope, payloadHash: Hash
        }

        var data: Hashed?, signature: Signed?, hashedRekordV002: Second?, dsseV002: SecondEnveloped?
        var payloadHash: Hash?, signatures: [Enveloped]?, content: InToto?
    }

    private var kind: String
    private var apiVersion: String
    private var spec: Spec

    func records(_ signature: Signature, by certificate: Certificate) -> Bool {
        func isHash(_ hash: Hash?, of bytes: [UInt8]?) -> Bool {
            guard let hash, let bytes, let algorithm = DigestAlgorithm(rawValue: hash.algorithm) else {
                return false
            }
            return Digest(algorithm, of: bytes).hex == hash.value
        }
        func isOwn(_ bytes: some Sequence<UInt8>, _ pem: Data) -> Bool {
            bytes.elementsEqual(signature.bytes)
                && Certificate.all(pem: String(decoding: pem, as: UTF8.self)).first?.der == certificate.der
        }
        func hash(_ hashed: Spec.Second.Hashed) -> Hash {
            Hash(algorithm: "sha" + hashed.algorithm.suffix(3), value: Hex.encode(Array(hashed.digest)))
        }
        func hasOwn(_ entries: [Spec.Second.Signed]) -> Bool {
            entries.contains {
                $0.content.elementsEqual(signature.bytes)
                    && $0.verifier.x509Certificate.rawBytes.elementsEqual(certificate.der)
            }
        }
        switch (kind, apiVersion) {
        case ("hashedrekord", "0.0.1"):
            return isHash(spec.data?.hash, of: signature.message)
                && spec.signature.map { isOwn($0.content, $0.publicKey.content) } == true
        case ("hashedrekord", "0.0.2"):
            guard let entry = spec.hashedRekordV002 else { return false }
            return isHash(hash(entry.data), of: signature.message) && hasOwn([entry.signature])
        case ("dsse", "0.0.2"):
            guard let entry = spec.dsseV002 else { return false }
            return isHash(hash(entry.payloadHash), of: signature.payload) && hasOwn(entry.signatures)
        case ("dsse", "0.0.1"):
            return isHash(spec.payloadHash, of: signature.payload)
                && spec.signatures?.contains { isOwn($0.signature, $0.verifier) } == true
        case ("intoto", "0.0.2"):
            return isHash(spec.content?.payloadHash, of: signature.payload)
                && spec.content?.envelope.signatures.contains {
                    isOwn(Base64.decode(String(decoding: $0.sig, as: UTF8.self)) ?? [], $0.publicKey)
                } == true
        default: return false
        }
    }
}
