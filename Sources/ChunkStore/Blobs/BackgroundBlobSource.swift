import Deflate
import Support
import Synchronization

/// A blob's file as indexing, deduplication and the scrub read it. Eviction closes it: their work pauses for
/// minutes, and a deleted file keeps its disk space while it is open. All methods block.
final class BackgroundBlobSource: VerifiableBlobSource {
    let digest: Digest
    let size: Int64
    private let source = Mutex<FileBlobSource?>(nil)

    init(_ row: BlobRow) { (digest, size) = (row.digest, row.size) }

    /// - Parameter makeSource: returns nil if the file is missing.
    /// - Returns: whether the file was opened.
    func open(_ makeSource: () throws -> FileBlobSource?) throws -> Bool {
        let opened = try makeSource()
        source.withLock { $0 = opened }
        return opened != nil
    }

    /// Closes the file, or lets the read that is in progress close it. Does not wait for that read.
    func close() { source.withLock { $0 = nil } }

    /// - Throws: `ChunkingError.stopped` once the file is closed.
    func read(_ range: Range<Int64>) throws -> [UInt8] { try withSource { try $0.read(range) } }

    /// Returns the actual size of the file.
    func fileSize() throws -> Int64 {
        try withSource { source in
            try storing { () throws(FileError) in try source.files.size(of: source.file) }
        }
    }

    private func withSource<Value: Sendable>(_ body: (FileBlobSource) throws -> Value) throws -> Value {
        guard let open = source.withLock({ $0 }) else { throw ChunkingError.stopped }
        return try body(open)
    }
}
