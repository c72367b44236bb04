import Support

/// An error reported by the store.
public enum StoreError: Error, CustomStringConvertible, Equatable {
    case badConfiguration(String)
    /// Another process has locked the directory.
    case inUse(directory: String)
    case notAStore(directory: String, found: String)
    /// Written by a newer edgenode.
    case newerFormat(what: String, found: Int, supported: Int)
    case file(FileError)
    case database(code: Int32, message: String, doing: String)
    /// The disk or the store is full even after eviction. Stored content stays readable.
    case noSpace
    /// The body was shorter or longer than its declared length.
    case lengthMismatch(expected: Int64, found: Int64)
    case digestMismatch(expected: Digest, found: Digest)
    /// Bytes on disk that no longer match their digest or size.
    case damaged(Digest, what: String)
    /// The target of a new reference is not stored.
    case unknownDigest(Digest)
    /// The ingest cannot be sealed because bytes are missing.
    case incomplete(present: Int64, size: Int64?)
    /// The ingest was published, parked or abandoned, or has failed, and accepts no more calls.
    case released
    case closed

    /// Whether a write was rejected. Stored content stays readable, and new content can be passed through
    /// without being stored.
    public var isRefusedWrite: Bool {
        switch self {
        case .noSpace, .file, .closed: true
        // SQLITE_READONLY, SQLITE_IOERR and SQLITE_CANTOPEN.
        case .database(let code, _, _): [8, 10, 14].contains(code & 0xff)
        default: false
        }
    }

    /// Whether the database is corrupt or unreadable: SQLITE_CORRUPT, SQLITE_NOTADB or SQLITE_IOERR_READ.
    var isDamagedDatabase: Bool {
        guard case .database(let code, _, _) = self else { return false }
        return code & 0xff == 11 || code & 0xff == 26 || code == IOFailure.read
    }

    public var description: String {
        switch self {
        case .badConfiguration(let what): "store configuration: \(what)"
        case .inUse(let directory):
            "the store in \(directory) is in use by another process: stop that process, or use another directory"
        case .notAStore(let directory, let found):
            "\(directory) is not a store (\(found)): use an empty directory or an existing store"
        case .newerFormat(let what, let found, let supported):
            "\(what) has format \(found), but this version reads up to \(supported): upgrade edgenode"
        case .file(let error): error.description
        case .database(let code, let message, let doing):
            "index database: \(message) (SQLite code \(code)) while \(doing)"
                + (isDamagedDatabase
                    ? "; the index is corrupt and will be rebuilt from the stored content" : "")
        case .noSpace:
            "no space: the disk is full or the store is at capacity, and nothing more can be evicted"
        case .lengthMismatch(let expected, let found): "expected \(expected) bytes, found \(found)"
        case .digestMismatch(let expected, let found): "digest mismatch: expected \(expected), got \(found)"
        case .damaged(let digest, let what): "\(digest) is corrupt: \(what)"
        case .unknownDigest(let digest):
            "\(digest) is not in the store: it was never stored, or was evicted or removed"
        case .incomplete(let present, let size):
            "the blob is incomplete: received \(present) of \(size.map(String.init) ?? "an unknown number of") bytes"
        case .released: "cannot continue writing the blob to the store: the write has already ended"
        case .closed: "the store is closed"
        }
    }
}
