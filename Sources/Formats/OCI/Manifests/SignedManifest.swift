import Support

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder

/// Docker's signed schema 1, which old images use. The digest of such a manifest covers only the signed
/// payload, without the signatures
/// (https://github.com/distribution/distribution/blob/v2.8.2/docs/spec/manifest-v2-1.md, "Signed Manifests").
enum SignedManifest {
    private struct Protected: Decodable {
        let formatLength: Int
        let formatTail: String
    }

    /// Returns the signed payload, or nil unless the bytes consist of exactly a payload and its signatures.
    static func payload(of bytes: [UInt8]) -> [UInt8]? {
        var (version, protected) = (Int64?.none, String?.none)
        let isObject = JSONScanner.readObject(bytes) { key, value in
            if key == "schemaVersion" { version = value.integer() }
            if key == "signatures" { protected = firstProtected(of: &value) }
        }
        // Clients accept a payload digest only for schema 1 manifests.
        guard isObject, version == 1, let protected, protected.utf8.count <= 4096,
            let told = decoded(protected),
            let format = try? JSONDecoder().decode(Protected.self, from: Data(told)),
            let tail = decoded(format.formatTail),
            format.formatLength >= 0, format.formatLength + tail.count <= bytes.count
        else { return nil }
        // Only the signatures may follow, because a reader could mistake anything else for signed content.
        var rest = bytes[format.formatLength...]
        for word in [",", "\"signatures\"", ":"] {
            rest = rest.drop { $0 == 0x20 || (0x09...0x0d).contains($0) }
            guard rest.starts(with: word.utf8) else { return nil }
            rest = rest.dropFirst(word.utf8.count)
        }
        guard rest.count >= tail.count, rest.suffix(tail.count).elementsEqual(tail) else { return nil }
        let isOnlySignatures = rest.dropLast(tail.count).withUnsafeBufferPointer { text in
            var scanner = JSONScanner(text)
            return firstProtected(of: &scanner) != nil && scanner.isComplete
        }
        return isOnlySignatures ? bytes[..<format.formatLength] + tail : nil
    }

    /// Returns the protected header of the first signature, or nil unless every signature has one.
    private static func firstProtected(of signatures: inout JSONScanner) -> String? {
        var (first, isComplete) = (String?.none, true)
        signatures.array { signature in
            var header: String?
            signature.object { key, value in if key == "protected" { header = value.string() } }
            (first, isComplete) = (first ?? header, isComplete && header != nil)
        }
        return isComplete ? first : nil
    }

    /// Decodes base64url without padding (RFC 7515, section 2).
    private static func decoded(_ text: String) -> [UInt8]? {
        let plain = text.replacing("-", with: "+").replacing("_", with: "/")
        return Base64.decode(plain + String(repeating: "=", count: (4 - plain.utf8.count % 4) % 4))
    }
}

extension Digest {
    /// Computes a manifest's digest. It covers the plain bytes if those match `expected` or the manifest is
    /// unsigned, and the signed payload otherwise.
    package init(ofManifest bytes: [UInt8], expecting expected: Digest?) {
        let algorithm = expected?.algorithm ?? .sha256
        let plain = Digest(algorithm, of: bytes)
        guard plain != expected, let payload = SignedManifest.payload(of: bytes) else {
            self = plain
            return
        }
        self = Digest(algorithm, of: payload)
    }
}
