import Glibc

/// Writes all of `bytes` to a file descriptor, continuing after short and interrupted writes. Blocks.
/// - Returns: 0, or the error number. Some of the bytes may have been written before an error.
package func writeAll(_ bytes: UnsafeRawBufferPointer, to descriptor: Int32) -> Int32 {
    var written = 0
    while written < bytes.count {
        let count = write(descriptor, bytes.baseAddress?.advanced(by: written), bytes.count - written)
        if count < 0, errno == EINTR { continue }
        guard count > 0 else { return count < 0 ? errno : ENOSPC }
        written += count
    }
    return 0
}
