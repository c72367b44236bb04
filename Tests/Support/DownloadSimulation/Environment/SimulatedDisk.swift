import ChunkStore
import Glibc
import Support
import Synchronization

/// The real file system without syncs, and with faults for the files of downloads.
final class SimulatedDisk: FileSystem {
    private struct State {
        var downloads: Set<Int32> = []
        var room: Int
    }

    private let real = PosixFileSystem()
    private let state: Mutex<State>
    private let isReadable: Bool

    /// - Parameter room: the bytes that downloads may write.
    init(room: Int, isReadable: Bool) {
        state = Mutex(State(room: room))
        self.isReadable = isReadable
    }

    func open(_ path: String, _ access: FileAccess) throws(FileError) -> OpenFile {
        let file = try real.open(path, access)
        state.withLock { state in
            state.downloads.remove(file.descriptor)
            if path.hasSuffix(".part") { state.downloads.insert(file.descriptor) }
        }
        return file
    }

    func write(_ bytes: UnsafeRawBufferPointer, to file: OpenFile, at offset: Int64) throws(FileError) {
        let fits = state.withLock { state in
            guard state.downloads.contains(file.descriptor) else { return true }
            state.room -= bytes.count
            return state.room >= 0
        }
        guard fits else { throw FileError("write", "a download", code: ENOSPC) }
        try real.write(bytes, to: file, at: offset)
    }

    func read(from file: OpenFile, into buffer: UnsafeMutableRawBufferPointer, at offset: Int64)
        throws(FileError) -> Int
    {
        guard isReadable || !state.withLock({ $0.downloads.contains(file.descriptor) }) else {
            throw FileError("read", "a download", code: EIO)
        }
        return try real.read(from: file, into: buffer, at: offset)
    }

    func synchronize(_ file: OpenFile) {}
    func synchronizeDirectory(_ path: String) {}
    func freeSpace(at path: String) -> Int64 { 1 << 40 }
    func truncate(_ file: OpenFile, to size: Int64) throws(FileError) { try real.truncate(file, to: size) }
    func size(of file: OpenFile) throws(FileError) -> Int64 { try real.size(of: file) }
    func size(at path: String) throws(FileError) -> Int64? { try real.size(at: path) }
    func rename(_ source: String, to target: String) throws(FileError) { try real.rename(source, to: target) }
    func unlink(_ path: String) throws(FileError) { try real.unlink(path) }
    func makeDirectory(_ path: String) throws(FileError) { try real.makeDirectory(path) }
    func list(_ path: String) throws(FileError) -> [String] { try real.list(path) }
    func lock(_ path: String) throws(FileError) -> OpenFile? { try real.lock(path) }
}
