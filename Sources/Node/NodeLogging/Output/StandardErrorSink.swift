import Glibc
import Support

/// Writes log lines to standard error in batches.
struct StandardErrorSink: LineSink {
    /// Formats the line that reports the number of dropped lines.
    let lostLine: @Sendable (Int) -> [UInt8]

    func write(_ lines: [UInt8], lost: Int) {
        let bytes = lost > 0 ? lines + lostLine(lost) : lines
        // If the log cannot be written, there is nowhere to report the error.
        _ = bytes.withUnsafeBytes { writeAll($0, to: STDERR_FILENO) }
    }
}
