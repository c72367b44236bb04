/// Chooses the size of the requests that upload one blob. It is a pure state machine.
///
/// A blob is first sent in one request, which every registry supports. Chunks are used after an interruption,
/// because some registries discard an interrupted request entirely. Registries limit the size of chunks in
/// both directions, and few announce their limits, so the limits are also inferred from refusals.
struct ChunkSizer: Sendable {
    /// What to do after the registry refused a request.
    enum Remedy {
        /// Continue the upload with smaller chunks.
        case resume
        /// Start a new upload. The chunks that the registry already has may be the ones that are too small.
        case restart
    }

    private static let mebibyte: Int64 = 1 << 20
    /// The sizes that are used unless the registry requires others.
    private static let usual = mebibyte...16 * mebibyte
    /// The lowest maximum of a known registry (ghcr.io).
    private static let lowestMaximum = 4 * mebibyte
    /// An inferred minimum above this is assumed to be a mistake.
    private static let highestMinimum = 64 * mebibyte
    /// The size doubles after this many consecutive chunks were accepted.
    private static let growthInterval = 4

    /// The chunk size in bytes, or nil to send all remaining bytes in one request.
    private(set) var size: Int64?
    private var announcedMinimum: Int64 = 0
    private var inferredMinimum: Int64 = 0
    private var inferredMaximum: Int64?
    private var largestAccepted: Int64 = 0
    private var consecutiveSuccesses = 0

    private var minimum: Int64 { max(Self.usual.lowerBound, announcedMinimum, inferredMinimum) }
    private var maximum: Int64 { max(minimum, inferredMaximum ?? Self.usual.upperBound) }

    /// Applies the registry's `OCI-Chunk-Min-Length`.
    mutating func announce(minimum: Int64) {
        // The value is untrusted, and is added to offsets.
        announcedMinimum = min(minimum, 1 << 40)
        size = size.map { clamped($0) }
    }

    mutating func accepted(length: Int64) {
        guard let current = size else { return }
        largestAccepted = max(largestAccepted, length)
        consecutiveSuccesses += 1
        guard consecutiveSuccesses >= Self.growthInterval else { return }
        (size, consecutiveSuccesses) = (clamped(current * 2), 0)
    }

    /// - Parameter wasDiscarded: whether the registry kept nothing of the request.
    mutating func interrupted(length: Int64, wasDiscarded: Bool) {
        consecutiveSuccesses = 0
        size = wasDiscarded ? clamped(length / 2) : size ?? maximum
    }

    /// - Parameters:
    ///   - length: the size of the refused request, or 0 for the request that completes the upload.
    ///   - isSplit: whether the upload was divided into several requests.
    /// - Returns: nil if no other size can help.
    mutating func refused(length: Int64, status: Int, isSplit: Bool) -> Remedy? {
        consecutiveSuccesses = 0
        // 413 is unambiguous. With other statuses, only a size that has not worked before can be too large.
        let smaller = status == 413 ? clamped(length / 2) : max(Self.lowestMaximum, largestAccepted)
        if length > smaller, smaller >= minimum, status != 405 {
            (size, inferredMaximum) = (smaller, smaller)
            return .resume
        }
        guard isSplit, status != 413 else { return nil }
        // After a second refusal, the registry probably accepts only one request for each blob.
        let isRepeated = inferredMinimum > 0 || status == 405
        inferredMinimum = 2 * (size ?? minimum)
        if inferredMinimum > Self.highestMinimum { inferredMinimum = 0 }
        (inferredMaximum, largestAccepted) = (nil, 0)
        size = isRepeated ? nil : maximum
        return .restart
    }

    private func clamped(_ size: Int64) -> Int64 { min(max(size - size % Self.mebibyte, minimum), maximum) }
}
