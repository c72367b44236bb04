import ChunkStore
import Support
import Testing

@Suite("Eviction policy")
struct EvictionPolicyTests {
    private func candidate(_ key: Int64, size: Int64 = 1000, rank: EvictionRank = .bulk) -> EvictionCandidate
    {
        EvictionCandidate(
            key: key, digest: Digest(of: withUnsafeBytes(of: key) { Array($0) }), size: size, rank: rank)
    }

    private func order(_ policy: inout EvictionPolicy, _ may: (Int64) -> Bool = { _ in true })
        -> [Int64]
    {
        var victims: [Int64] = []
        while let next = policy.evict(may) { victims.append(next) }
        return victims
    }

    @Test func evictsUnreadObjectsFirst() {
        var policy = EvictionPolicy()
        for key in 1...10 { policy.insert(candidate(Int64(key))) }
        for key in [2, 5, 5, 2, 9, 9] as [Int64] { policy.hit(key) }
        let victims = order(&policy)
        #expect(Set(victims.suffix(3)) == [2, 5, 9])
        #expect(victims.count == 10 && policy.count == 0 && policy.bytes == 0)
    }

    @Test func neverEvictsPinnedOrBusyObjects() {
        var policy = EvictionPolicy()
        for key in 1...100 { policy.insert(candidate(Int64(key))) }
        #expect(order(&policy) { $0 % 10 != 0 }.count == 90)
        policy.reconsider()
        #expect(policy.evict { _ in false } == nil)
        #expect(policy.count == 10)
        policy.reconsider()
        #expect(order(&policy).count == 10)
    }

    @Test func scanStaysLinearWithManyProtectedObjects() {
        var policy = EvictionPolicy()
        for key in 1...1000 { policy.insert(candidate(Int64(key))) }
        for key in 1001...1100 { policy.insert(candidate(Int64(key), size: 10, rank: .metadata)) }
        var looks = 0
        let victims = order(&policy) { key in
            looks += 1
            return key > 950
        }
        #expect(victims == Array(951...1000) + Array(1001...1100))
        #expect(looks <= 2 * 1100)
    }

    @Test func evictsBulkDataBeforeMetadata() {
        var policy = EvictionPolicy()
        for key in 1...5 { policy.insert(candidate(Int64(key), size: 10, rank: .metadata)) }
        for key in 6...10 {
            policy.insert(candidate(Int64(key)))
            policy.hit(Int64(key))
            policy.hit(Int64(key))
        }
        #expect(Set(order(&policy).prefix(5)) == [6, 7, 8, 9, 10])
    }

    @Test func keepsQuicklyRefetchedObjectsLonger() {
        var policy = EvictionPolicy()
        for key in 1...100 { policy.insert(candidate(Int64(key))) }
        for _ in 0..<10 { _ = policy.evict { _ in true } }
        policy.insert(candidate(1))
        for key in 101...109 { policy.insert(candidate(Int64(key))) }
        let victims = order(&policy)
        #expect((victims.firstIndex(of: 1) ?? 0) > 80)
    }

    @Test func restartPreservesApproximateOrder() {
        var policy = EvictionPolicy()
        for key in 1...10 { policy.insert(candidate(Int64(key)), hits: key == 3 ? 4 : 0) }
        let victims = order(&policy)
        #expect(victims == [1, 2, 4, 5, 6, 7, 8, 9, 10, 3])
    }

    @Test func weightsFollowRemoval() {
        var policy = EvictionPolicy()
        for key in 1...4 { policy.insert(candidate(Int64(key))) }
        policy.remove(3)
        policy.remove(99)
        #expect(policy.bytes == 3000 && policy.count == 3)
        policy.remove { $0 == 4 }
        #expect(order(&policy) == [1, 2] && policy.bytes == 0)
    }

    @Test(
        arguments: [
            (used: 70, free: 1000, incoming: 5, excess: 0), (used: 75, free: 1000, incoming: 1, excess: 26),
            (used: 95, free: 1000, incoming: 0, excess: 45), (used: 10, free: 60, incoming: 0, excess: 0),
            (used: 10, free: 45, incoming: 0, excess: 6), (used: 10, free: 60, incoming: 20, excess: 15),
            (used: 10, free: 39, incoming: 0, excess: 0), (used: 80, free: 0, incoming: 0, excess: 57),
        ] as [(used: Int64, free: Int64, incoming: Int64, excess: Int64)])
    func appliesHighAndLowWatermarks(_ row: (used: Int64, free: Int64, incoming: Int64, excess: Int64)) {
        let marks = Watermarks(capacity: 100, high: 0.75, low: 0.5, reservedFree: 50)
        #expect(marks.excess(used: row.used, free: row.free, incoming: row.incoming) == row.excess)
        let open = Watermarks(capacity: 0, high: 0.75, low: 0.5, reservedFree: 0)
        #expect(open.excess(used: row.used, free: row.free, incoming: row.incoming) == 0)
    }

    @Test(
        arguments: [
            (used: 80, free: 170, incoming: 0, excess: 0), (used: 80, free: 160, incoming: 0, excess: 0),
            (used: 80, free: 140, incoming: 0, excess: 35), (used: 80, free: 50, incoming: 0, excess: 80),
            (used: 80, free: 50, incoming: 5, excess: 80), (used: 150, free: 170, incoming: 0, excess: 60),
            (used: 150, free: 120, incoming: 0, excess: 75),
        ] as [(used: Int64, free: Int64, incoming: Int64, excess: Int64)])
    func aGuaranteeEndsAtTheMinimumOfFreeSpace(
        _ row: (used: Int64, free: Int64, incoming: Int64, excess: Int64)
    ) {
        var marks = Watermarks(capacity: 0, high: 0.75, low: 0.5, reservedFree: 200)
        (marks.guaranteedSize, marks.minimumFree) = (100, 160)
        #expect(marks.excess(used: row.used, free: row.free, incoming: row.incoming) == row.excess)
    }
}
