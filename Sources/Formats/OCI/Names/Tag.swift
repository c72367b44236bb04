import Support

/// A mutable name of a manifest within its repository: `[a-zA-Z0-9_][a-zA-Z0-9._-]{0,127}` (OCI distribution
/// specification 1.1, "Pulling manifests").
public struct Tag: Hashable, Sendable, CustomStringConvertible {
    public static let latest = Tag(trusted: "latest")

    public let text: String

    /// - Throws: `RegistryNameError.tag`.
    public init(_ text: some StringProtocol) throws(RegistryNameError) {
        let bytes = text.utf8
        guard (1...128).contains(bytes.count), bytes.allSatisfy(ASCII.isNameByte),
            bytes.first != UInt8(ascii: "."), bytes.first != UInt8(ascii: "-")
        else { throw .tag(String(text.prefix(200))) }
        self.text = String(text)
    }

    private init(trusted text: String) { self.text = text }

    public var description: String { text }

    /// Whether the tag is derived from a manifest's digest, like the tags under which clients look for
    /// signatures and similar artifacts. Most images have no such tag.
    package var isOfDigest: Bool {
        let parts = text.split(separator: "-", maxSplits: 1)
        guard parts.count == 2, DigestAlgorithm(rawValue: String(parts[0])) != nil else { return false }
        return parts[1].utf8.count >= 64 && parts[1].utf8.prefix(64).allSatisfy { ASCII.hexValue($0) != nil }
    }
}

/// The tag or digest by which a manifest is requested.
public enum ManifestReference: Hashable, Sendable, CustomStringConvertible {
    case tag(Tag)
    case digest(Digest)

    /// - Throws: `RegistryNameError`: `.digest` for invalid text with a colon, `.tag` for other invalid text.
    public init(parsing text: some StringProtocol) throws(RegistryNameError) {
        guard text.utf8.contains(UInt8(ascii: ":")) else {
            self = .tag(try Tag(text))
            return
        }
        do throws(DigestError) { self = .digest(try Digest(parsing: text)) } catch { throw .digest(error) }
    }

    public var description: String {
        switch self {
        case .tag(let tag): tag.text
        case .digest(let digest): "\(digest)"
        }
    }
}
