/// The name of a reference: a slash-separated key in the node's single namespace, such as
/// `go/golang.org/x/net@v0.34.0.zip` or `oci/docker.io/library/nginx:1.27`.
///
/// The first segment identifies the protocol (`go`, `sumdb`, `oci`). The rest is the protocol's own name in
/// its canonical, unescaped form. Names are compared byte for byte.
public struct ReferenceName: Hashable, Sendable, CustomStringConvertible {
    /// The longest name that is accepted, in bytes of UTF-8.
    public static let maximumByteCount = 1024

    public let text: String
    /// Precomputed, because names are looked up far more often than they are created.
    private let hash: Int

    /// - Throws: `ReferenceNameError` if the name is empty, is longer than `maximumByteCount`, or contains a
    ///   control character.
    public init(_ text: String) throws(ReferenceNameError) {
        guard !text.isEmpty else { throw .empty }
        guard text.utf8.count <= Self.maximumByteCount else { throw .tooLong(text.utf8.count) }
        guard text.utf8.allSatisfy({ $0 >= 0x20 && $0 != 0x7f }) else { throw .controlCharacter }
        self.text = text
        hash = text.hashValue
    }

    public static func == (a: ReferenceName, b: ReferenceName) -> Bool {
        a.hash == b.hash && a.text == b.text
    }

    public func hash(into hasher: inout Hasher) { hasher.combine(hash) }

    public var description: String { text }
}

/// The reason why a string is not a valid reference name.
public enum ReferenceNameError: Error, Equatable, CustomStringConvertible {
    case empty
    case tooLong(Int)
    case controlCharacter

    public var description: String {
        switch self {
        case .empty: "the name of a cached tag or file must not be empty"
        case .tooLong(let count):
            "the name of a cached tag or file has at most \(ReferenceName.maximumByteCount) bytes; this one has \(count)"
        case .controlCharacter: "the name of a cached tag or file must not contain control characters"
        }
    }
}
