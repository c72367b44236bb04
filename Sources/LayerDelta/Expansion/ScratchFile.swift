import Glibc
import Support

/// A directory for temporary files.
package struct ScratchSpace: Sendable {
    package let directory: String
    /// The free disk space in bytes that temporary files must not use.
    package let reserve: Int64

    package init(directory: String, reserve: Int64) { (self.directory, self.reserve) = (directory, reserve) }

    /// Writes `bytes` to a file in the directory. Blocks.
    package func write(_ bytes: UnsafeRawBufferPointer, to file: OpenFile, at offset: Int64)
        throws(DeltaError)
    {
        var disk = statvfs()
        if fstatvfs(file.descriptor, &disk) == 0, disk.f_blocks > 0,
            Int64(clamping: disk.f_bavail) < (reserve + Int64(bytes.count)) / Int64(max(1, disk.f_frsize))
        {
            throw .noSpace
        }
        var done = 0
        while let start = bytes.baseAddress, done < bytes.count {
            let count = pwrite(file.descriptor, start + done, bytes.count - done, Int(offset) + done)
            guard count > 0 || errno == EINTR else { throw DeltaError(errno, in: directory) }
            done += max(0, count)
        }
    }
}

extension DeltaError {
    package init(_ code: Int32, in path: String) {
        self =
            code == ENOSPC || code == EDQUOT
            ? .noSpace : .failed("\(path): \(String(cString: strerror(code)))")
    }
}

extension OpenFile {
    /// Fills `buffer` with the bytes at `offset`. Blocks.
    package func read(into buffer: UnsafeMutableRawBufferPointer, at offset: Int64) throws(DeltaError) {
        var done = 0
        while let start = buffer.baseAddress, done < buffer.count {
            let count = pread(descriptor, start + done, buffer.count - done, Int(offset) + done)
            guard count != 0 else { throw .failed("a temporary file is truncated") }
            guard count > 0 || errno == EINTR else { throw DeltaError(errno, in: "a temporary file") }
            done += max(0, count)
        }
    }
}

/// A file without a name, which disappears when it is released or the process ends.
struct ScratchFile: Sendable {
    let file: OpenFile
    private(set) var size: Int64 = 0
    private let space: ScratchSpace

    init(in space: ScratchSpace) throws(DeltaError) {
        let path = "\(space.directory)/\(UInt64.random(in: 0 ... .max)).tmp"
        let descriptor = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw DeltaError(errno, in: space.directory) }
        unlink(path)
        (file, self.space) = (OpenFile(owning: descriptor), space)
    }

    mutating func append(_ bytes: [UInt8]) throws { try write(bytes[...], at: size) }

    mutating func write(_ bytes: ArraySlice<UInt8>, at offset: Int64) throws {
        try bytes.withUnsafeBytes { try space.write($0, to: file, at: offset) }
        size = max(size, offset + Int64(bytes.count))
    }
}
