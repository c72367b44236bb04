import ChunkStore
import Support

/// An in-memory copy of a body that cannot be written to disk, for verifiers that need to reread all of it.
struct MemoryFile {
    /// The maximum size in bytes.
    private static let limit: Int64 = 64 << 20

    private let file: OpenFile
    private var count: Int64 = 0

    /// Returns nil if the system cannot create a memory file.
    init?() {
        guard let file = OpenFile.inMemory(named: "relay") else { return nil }
        self.file = file
    }

    /// All bytes appended so far.
    var slice: FileSlice { FileSlice(file: file, range: 0..<count) }

    /// - Returns: false if the body is too large or memory is short. The file is then useless.
    mutating func append(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard count + Int64(bytes.count) <= Self.limit,
            (try? PosixFileSystem().write(bytes, to: file, at: count)) != nil
        else { return false }
        count += Int64(bytes.count)
        return true
    }
}
