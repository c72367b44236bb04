import Support

/// Checks the blobs of a batch just before each is deduplicated. A batch takes minutes, during which they may be pinned
/// or read.
struct CandidateCheck {
    private let index: StoreIndex
    private let pinResolver: PinResolver
    private let usage: UsageTracker
    private var pins: PinnedContent?

    init(index: StoreIndex, pinResolver: PinResolver, usage: UsageTracker) {
        self.index = index
        self.pinResolver = pinResolver
        self.usage = usage
    }

    /// Returns whether the blob is still stored, is not pinned, and has not been used since `time`.
    mutating func passes(_ row: BlobRow, unusedSince time: Int64) async throws -> Bool {
        let current = try await pinResolver.pinnedContent(since: pins)
        pins = current
        let unwrittenUse = usage.unwrittenAccesses.blobs[row.digest]?.used ?? .min
        guard unwrittenUse < time, !current.reached.contains(row.digest) else { return false }
        return try await index.readers.read { connection in
            guard let stored = try connection.blob(row.digest), stored.used < time else { return false }
            // Unlike pins, the `kept` patterns do not keep a blob whole.
            let patterns = try connection.pinPatterns()
            return try !connection.references(ofBlob: stored.id).contains { reference in
                patterns.contains { $0.matches(reference.name.text) }
            }
        }
    }
}
