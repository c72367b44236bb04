import Glibc
import Support

/// The disk space of one temporary file, which is given back when this object is released.
package protocol ScratchReservation: AnyObject, Sendable {
    /// Reserves bytes that are about to be written. Blocks.
    func reserve(_ bytes: Int64) throws(DeltaError)
    /// Frees space after the disk rejected a write, and returns whether that succeeded. Blocks.
    func freeSpace(for bytes: Int64) -> Bool
}

/// A directory for temporary files, and the account from which they get their space.
package struct ScratchSpace: Sendable {
    let directory: String
    let makeReservation: @Sendable () -> any ScratchReservation

    package init(directory: String, makeReservation: @escaping @Sendable () -> any ScratchReservation) {
        (self.directory, self.makeReservation) = (directory, makeReservation)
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
    /// Writes all of `bytes` at `offset`. Blocks.
    package func write(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws(DeltaError) {
        var done = 0
        while let start = bytes.baseAddress, done < bytes.count {
            let count = pwrite(descriptor, start + done, bytes.count - done, Int(offset) + done)
            guard count > 0 || errno == EINTR else { throw DeltaError(errno, in: "a temporary file") }
            done += max(0, count)
        }
    }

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
    private let reservation: any ScratchReservation

    init(in space: ScratchSpace) throws(DeltaError) {
        let path = "\(space.directory)/\(UInt64.random(in: 0 ... .max)).tmp"
        let descriptor = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw DeltaError(errno, in: space.directory) }
        unlink(path)
        (file, reservation) = (OpenFile(owning: descriptor), space.makeReservation())
    }

    mutating func append(_ bytes: [UInt8]) throws { try write(bytes[...], at: size) }

    mutating func write(_ bytes: ArraySlice<UInt8>, at offset: Int64) throws {
        let end = offset + Int64(bytes.count)
        if end > size { try reservation.reserve(end - size) }
        do { try bytes.withUnsafeBytes { try file.write($0, at: offset) } } catch DeltaError.noSpace {
            guard reservation.freeSpace(for: Int64(bytes.count)) else { throw DeltaError.noSpace }
            try bytes.withUnsafeBytes { try file.write($0, at: offset) }
        }
        size = max(size, end)
    }
}
