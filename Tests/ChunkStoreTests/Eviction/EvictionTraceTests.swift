import ChunkStore
import Testing

/// Drives the policy as the store does, which evicts down to a watermark and remembers what it has evicted.
private struct PolicyCache: SimulatedCache {
    /// A trace lasts about a week.
    private static let requestInterval: Int64 = 4000

    let capacity: Int64
    private var policy = EvictionPolicy()
    private var evicted: [Int64: ContentUse] = [:]
    private var used: Int64 = 0
    private var now: Int64 = 0

    init(capacity: Int64) { self.capacity = capacity }

    mutating func access(_ object: Int, size: Int64) -> Bool {
        now += Self.requestInterval
        let key = Int64(object)
        if let known = policy[key] {
            policy.set(known.use.adding(1, at: now), of: key)
            return true
        }
        if used + size > capacity {
            policy.reconsider(at: now)
            while used + size > capacity - capacity / 50, let victim = policy.evict({ _ in true }) {
                used -= victim.size
                evicted[victim.key] = victim.use
            }
        }
        let use = evicted[key]?.returning(at: now, lot: UInt8(truncatingIfNeeded: object &* 151))
        policy.insert(EvictionCandidate(key: key, size: size, use: use ?? ContentUse(last: now)))
        used += size
        return false
    }
}

@Suite("Eviction on traces")
struct EvictionTraceTests {
    static let traces = [
        Trace.zipf(objects: 8000, requests: 150_000, exponent: 0.7, seed: 11),
        Trace.zipf(objects: 8000, requests: 150_000, exponent: 1.0, seed: 12),
        Trace.scanMixed(objects: 6000, requests: 150_000, seed: 13),
        Trace.loop(objects: 3000, rounds: 30, seed: 14),
    ]

    @Test(arguments: [
        (0, 0.05), (0, 0.2), (0, 0.5), (1, 0.05), (1, 0.2), (1, 0.5), (2, 0.05), (2, 0.2), (2, 0.35),
        (3, 0.55),
        (3, 0.7), (3, 0.9),
    ])
    func byteHitRatioBeatsLRU(trace: Int, share: Double) {
        let trace = Self.traces[trace]
        let capacity = Int64(share * Double(trace.footprint))
        let ours = trace.byteHitRatio(PolicyCache(capacity: capacity))
        let lru = trace.byteHitRatio(ReferenceLRU(capacity: capacity))
        print("\(trace.name) at \(share): ours \(ours), LRU \(lru)")
        #expect(ours > lru, "\(trace.name) at \(share): \(ours) against LRU's \(lru)")
    }
}
