import Support

/// A deviation from the module zip format that does not prevent computing the zip's h1.
public struct ZipAnomaly: Hashable, Sendable, CustomStringConvertible {
    public enum Kind: Hashable, Sendable {
        /// The zip could be read only through its central directory.
        case readByDirectory(reason: String)
        case directoryEntry

        /// The name does not begin with `module@version/`.
        case nameOutsideModule
        /// The go command would refuse to extract the name.
        case forbiddenName(reason: String)
        /// The name differs from another only in case, is a duplicate, or is used for both a file and a
        /// directory.
        case collision(with: String)
        /// A go.mod that is not in the root or not in lowercase.
        case misplacedGoMod
        /// A go.mod or LICENSE in the root that is larger than the go command allows.
        case rootFileTooLarge
        /// The entry's local header and the central directory disagree.
        case headersDisagree
        /// Bytes that belong to no entry precede this entry or the central directory.
        case gap
        /// The entry shares bytes with another.
        case overlap
        /// Compressed bytes that follow the end of the entry's contents.
        case unusedBytes
        /// Bytes that follow the end of the archive.
        case trailingBytes
    }

    public let kind: Kind
    /// The entry's name, truncated to a fixed length; nil if the anomaly concerns the whole archive.
    public let entry: String?

    init(_ kind: Kind, entry: (some Collection<UInt8>)?) {
        self.kind = kind
        self.entry = entry.map { String(decoding: $0.prefix(512), as: UTF8.self) }
    }

    init(_ kind: Kind) { self.init(kind, entry: [UInt8]?.none) }

    /// Whether readers may see different contents in the zip, or extracting it may do harm. Such a zip is
    /// served if its h1 is correct, but is never split into chunks.
    public var isHostile: Bool {
        switch kind {
        case .readByDirectory, .directoryEntry: false
        default: true
        }
    }

    public var description: String {
        let what =
            switch kind {
            case .readByDirectory(let reason):
                "could not be verified during the download, only afterwards: \(reason)"
            case .directoryEntry: "is a directory entry"
            case .nameOutsideModule: "is outside the module directory"
            case .forbiddenName(let reason): "has a name that is not allowed: \(reason)"
            case .collision(let other): "collides with \(QuotedText(other))"
            case .misplacedGoMod: "is a go.mod that is not in the root or not in lower case"
            case .rootFileTooLarge: "exceeds the size limit for that file name"
            case .headersDisagree: "has a local header that disagrees with the central directory"
            case .gap: "is preceded by unused bytes"
            case .overlap: "overlaps another entry"
            case .unusedBytes: "has unused bytes after its contents"
            case .trailingBytes: "has trailing bytes"
            }
        return (entry.map { QuotedText($0).description } ?? "the zip") + " " + what
    }
}

/// Collects anomalies, up to a fixed limit.
struct ZipAnomalies: Sendable {
    static let limit = 32

    private(set) var kept: [ZipAnomaly] = []
    /// The first hostile anomaly, even if it is not in `kept`.
    private(set) var firstHostile: ZipAnomaly?

    mutating func add(_ anomaly: ZipAnomaly) {
        if firstHostile == nil, anomaly.isHostile { firstHostile = anomaly }
        if kept.count < Self.limit { kept.append(anomaly) }
    }
}
