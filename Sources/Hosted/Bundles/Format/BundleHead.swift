import Support

/// The header of a bundle: the signer's key, the size and digest of the manifest, and a signature over them
/// (Sources/Hosted/bundle-format.md). This type is pure; the caller creates and verifies signatures.
public struct BundleHead: Sendable, Equatable {
    static let magic = "edgenode bundle "
    /// The format versions that can be read. Version 2 adds layer deltas, and is written only if there are any.
    static let versions = 1...2
    /// The maximum size of a header in bytes.
    public static let maximumByteCount = 1024
    /// The maximum size of a manifest in bytes.
    public static let maximumManifest: Int64 = 64 << 20
    private static let maximumKey = 256
    private static let signatureByteCount = 64
    /// The domain separator at the start of the signed bytes. No other message that a node signs begins with
    /// it.
    private static let domain = "edgenode bundle signature 1\n"

    public let version: Int
    /// The signer's public key, in its text form.
    public let key: String
    /// The size of the manifest in bytes.
    public let manifestSize: Int64
    public let manifestDigest: Digest
    public let signature: [UInt8]
    /// The size of the header in bytes, which is also the offset of the manifest.
    public var byteCount: Int { bytes.count }

    /// Creates the header for a manifest.
    /// - Parameter sign: returns the Ed25519 signature of `key` over the given bytes.
    public init(
        version: Int = 1, key: String, manifest: [UInt8], sign: ([UInt8]) throws -> [UInt8]
    ) throws {
        self.version = version
        self.key = key
        manifestSize = Int64(manifest.count)
        manifestDigest = Digest(of: manifest)
        signature = try sign(Self.signed(version, key, manifestSize, manifestDigest))
        guard Self.isKey(key), signature.count == Self.signatureByteCount else {
            throw BundleError.malformedHead("invalid key or signature format")
        }
        guard manifestSize <= Self.maximumManifest else {
            throw BundleError.tooLarge("manifest of \(manifestSize) bytes; split it into several bundles")
        }
    }

    /// Returns whether the bytes start with the bundle magic.
    public static func isBundle(_ bytes: some Sequence<UInt8>) -> Bool { bytes.starts(with: magic.utf8) }

    /// Parses the header from the first `maximumByteCount` bytes of a file, or from all of a shorter file.
    /// The signature is not verified.
    /// - Throws: `BundleError.notABundle`, `.otherVersion`, `.malformedHead`, `.cutShort` or `.tooLarge`.
    public init(parsing bytes: some Collection<UInt8>) throws(BundleError) {
        guard Self.isBundle(bytes) else { throw .notABundle }
        var rest = Array(bytes.prefix(Self.maximumByteCount))[...]
        var (lines, version) = ([String](), 0)
        for name in ["version", "key", "manifest", "signature"] {
            guard let end = rest.firstIndex(of: UInt8(ascii: "\n")) else {
                throw .cutShort("the header ends before the \(name)")
            }
            guard rest[..<end].allSatisfy({ (0x20...0x7e).contains($0) }) else {
                throw .malformedHead("the \(name) is not plain text")
            }
            lines.append(String(decoding: rest[..<end], as: UTF8.self))
            rest = rest[(end + 1)...]
            // A later version may have other lines.
            guard lines.count == 1 else { continue }
            guard let known = Self.versions.first(where: { lines[0] == Self.magic + String($0) }) else {
                throw .otherVersion(String(lines[0].dropFirst(Self.magic.count).prefix(40)))
            }
            version = known
        }
        guard let key = lines[1].value(of: "key"), Self.isKey(key) else {
            throw .malformedHead("invalid key")
        }
        let words = lines[2].value(of: "manifest")?.split(separator: " ", omittingEmptySubsequences: false)
        guard let words, words.count == 2, let size = Int64(words[0]), size >= 0, String(size) == words[0],
            let digest = try? Digest(parsing: words[1]), digest.algorithm == .sha256
        else { throw .malformedHead("invalid manifest size or digest") }
        guard size <= Self.maximumManifest else { throw .tooLarge("manifest of \(size) bytes") }
        guard let signature = lines[3].value(of: "signature").flatMap({ Hex.decode($0) }),
            signature.count == Self.signatureByteCount
        else { throw .malformedHead("invalid signature") }
        (self.version, self.key) = (version, key)
        manifestSize = size
        manifestDigest = digest
        self.signature = signature
    }

    /// The bytes that the signature covers.
    public var signedBytes: [UInt8] { Self.signed(version, key, manifestSize, manifestDigest) }

    /// The encoded header.
    public var bytes: [UInt8] {
        Array(
            (Self.lines(version, key, manifestSize, manifestDigest) + "signature \(Hex.encode(signature))\n")
                .utf8)
    }

    private static func signed(_ version: Int, _ key: String, _ size: Int64, _ digest: Digest) -> [UInt8] {
        Array((domain + lines(version, key, size, digest)).utf8)
    }

    private static func lines(_ version: Int, _ key: String, _ size: Int64, _ digest: Digest) -> String {
        "\(magic)\(version)\nkey \(key)\nmanifest \(size) \(digest)\n"
    }

    private static func isKey(_ key: String) -> Bool {
        (1...maximumKey).contains(key.utf8.count) && key.utf8.allSatisfy { (0x21...0x7e).contains($0) }
    }
}

extension String {
    /// Returns the text after `name` and one space.
    fileprivate func value(of name: String) -> String? {
        hasPrefix(name + " ") ? String(dropFirst(name.count + 1)) : nil
    }
}
