import Support

/// An upload that uses bandwidth without making progress.
struct UploadStall: Sendable, CustomStringConvertible {
    let digest: Digest
    let size: Int64
    /// The bytes that were sent since the last progress.
    let wastedBytes: Int64
    /// How long to wait before the next attempt.
    let backoff: Duration

    var description: String {
        "\(wastedBytes) bytes were sent in vain for the blob \(digest) of \(size) bytes"
    }
}

/// Detects that the upload of one blob makes no progress, and chooses a backoff that bounds the wasted
/// traffic. It is a pure state machine.
struct StallDetector: Sendable {
    /// An upload is stalled once this multiple of its size, and at least `negligibleBytes`, was sent in vain.
    private static let wastedCopies: Int64 = 3
    private static let negligibleBytes: Int64 = 8 << 20
    /// It is also stalled after this many failures without progress. `ChunkSizer` needs six to reach its
    /// smallest size.
    private static let failureLimit = 8
    private static let backoffSeconds: ClosedRange<Int64> = 60...6 * 3600
    /// The backoff stops growing once the attempts average this many bytes per second.
    private static let toleratedRate: Int64 = 10 << 10

    /// The most bytes that the registry has ever retained across a failure.
    private var highestOffset: Int64 = 0
    private var wastedBytes: Int64 = 0
    private var failures = 0
    private var backoff: Int64 = 0

    mutating func sent(_ bytes: Int64) { wastedBytes += bytes }

    /// Records that the registry retains more of the current upload than before.
    mutating func advanced(to offset: Int64) {
        failures = 0
        // A restarted upload has made no progress until it passes the earlier ones.
        guard offset > highestOffset else { return }
        (highestOffset, wastedBytes, backoff) = (offset, 0, 0)
    }

    /// Records a failed attempt that sent `bytes`.
    /// - Returns: the stall, if the upload is stalled.
    mutating func failed(afterSending bytes: Int64, of digest: Digest, size: Int64) -> UploadStall? {
        // Attempts during an outage cost nothing.
        guard bytes > 0 else { return nil }
        failures += 1
        guard
            failures >= Self.failureLimit
                || wastedBytes >= max(Self.wastedCopies * size, Self.negligibleBytes)
        else { return nil }
        let range = Self.backoffSeconds
        backoff = max(range.lowerBound, min(2 * backoff, bytes / Self.toleratedRate, range.upperBound))
        return UploadStall(digest: digest, size: size, wastedBytes: wastedBytes, backoff: .seconds(backoff))
    }
}
