import Glibc
import NIOPosix
import Support

/// Reads ranges of a file that may still be growing, on a thread that may block.
package enum FileBytes {
    package struct Failure: Error, CustomStringConvertible {
        package let code: Int32
        package var description: String {
            "failed to read a partial download: \(ErrorMessage.system(code))"
        }
    }

    /// Reads all bytes of `slice`.
    /// - Throws: `Failure` if they cannot all be read.
    package static func read(_ slice: FileSlice) async throws -> [UInt8] {
        try await onThread {
            try [UInt8](unsafeUninitializedCapacity: Int(slice.count)) { buffer, filled in
                try readNow(
                    slice.file, at: slice.range.lowerBound, into: UnsafeMutableRawBufferPointer(buffer))
                filled = buffer.count
            }
        }
    }

    /// Runs blocking or long work off the event loops and the cooperative pool.
    package static func onThread<Result: Sendable>(
        _ work: @escaping @Sendable () throws -> Result
    ) async throws -> Result {
        try await NIOThreadPool.singleton.runIfActive(work)
    }

    /// Fills `buffer` from the file. Blocks the calling thread.
    package static func readNow(
        _ file: OpenFile, at offset: Int64, into buffer: UnsafeMutableRawBufferPointer
    ) throws {
        guard let base = buffer.baseAddress else { return }
        var filled = 0
        while filled < buffer.count {
            let got = pread(file.descriptor, base + filled, buffer.count - filled, Int(offset) + filled)
            if got > 0 {
                filled += got
            } else if got == 0 || errno != EINTR {
                throw Failure(code: got == 0 ? EIO : errno)
            }
        }
    }
}
