import Support

/// The limits beyond which a zip is rejected: the go command's limits for module zips (golang.org/ref/mod,
/// "Module zip files"), and limits on the memory needed to track the entries.
public struct ZipLimits: Sendable {
    /// The largest zip, in bytes: `MaxZipFile` of golang.org/x/mod/zip.
    public var packedByteCount: Int64 = 500 << 20
    /// The maximum total uncompressed size of all entries, in bytes.
    public var unpackedByteCount: Int64 = 500 << 20
    /// The largest go.mod and LICENSE in the module's root, in bytes.
    public var rootFileByteCount: Int64 = 16 << 20
    public var entryCount = 1 << 18
    /// The maximum number of directories that the names may imply.
    public var folderCount = 1 << 18
    /// The longest name of one entry, in bytes.
    public var nameByteCount = 4096
    /// The maximum total length of all names, in bytes.
    public var namesByteCount = 32 << 20

    public static let module = ZipLimits()

    public init() {}
}

/// The reason why no client could use a zip as a module zip. Its h1 cannot be computed.
public enum InvalidZip: Error, Hashable, Sendable, CustomStringConvertible {
    case packedTooLarge(limit: Int64)
    case unpackedTooLarge(limit: Int64)
    case tooManyEntries(limit: Int)
    case namesTooLong(limit: Int)
    /// The archive as a whole cannot be read.
    case unreadable(String)
    /// One entry cannot be read. The name is truncated to a fixed length.
    case unreadableEntry(name: String, reason: String)

    public var description: String {
        switch self {
        case .packedTooLarge(let limit): "the zip is larger than \(limit) bytes"
        case .unpackedTooLarge(let limit): "the zip unpacks to more than \(limit) bytes"
        case .tooManyEntries(let limit): "the zip has more than \(limit) entries"
        case .namesTooLong(let limit): "the names in the zip exceed \(limit) bytes"
        case .unreadable(let reason): "the zip cannot be read: \(reason)"
        case .unreadableEntry(let name, let reason):
            "\(QuotedText(name)) in the zip cannot be read: \(reason)"
        }
    }
}
