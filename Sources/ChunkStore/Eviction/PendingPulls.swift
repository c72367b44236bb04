import Support

/// Buffers the requests taken from the cache until `UseLedger` records them.
struct PendingPulls: Sendable {
    /// The maximum number of blobs per maintenance round. Beyond it, the first ones serve as a sample.
    private static let limit = 16 * HotCache.Accesses.limit

    private var touches: [Digest: HotCache.Touch] = [:]

    mutating func add(_ accesses: HotCache.Accesses) {
        for (digest, touch) in accesses.blobs { add(touch, of: digest) }
    }

    /// The ledger has counted the pull that stored the blob, but must still extend it to the parts of an image.
    mutating func noteStored(_ digest: Digest, at now: Int64) {
        var touch = HotCache.Touch()
        touch.count(hits: 0, at: now)
        add(touch, of: digest)
    }

    private mutating func add(_ touch: HotCache.Touch, of digest: Digest) {
        guard touches.count < Self.limit || touches[digest] != nil else { return }
        touches[digest, default: HotCache.Touch()].add(touch)
    }

    mutating func drain() -> [Digest: HotCache.Touch] { exchange(&touches, with: [:]) }
}
