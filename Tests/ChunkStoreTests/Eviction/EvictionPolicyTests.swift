import ChunkStore
import Testing

@Suite("Eviction policy")
struct EvictionPolicyTests {
    /// Returns a policy whose objects were pulled once, a second apart and in the order of their keys.
    private func policy(of count: Int64) -> EvictionPolicy {
        var policy = EvictionPolicy()
        for key in 1...count {
            policy.insert(EvictionCandidate(key: key, size: 100, use: ContentUse(last: key * 1000)))
        }
        policy.reconsider(at: count * 1000)
        return policy
    }

    private func order(_ policy: EvictionPolicy) -> [Int64] {
        var policy = policy
        return Array(AnyIterator { policy.evict { _ in true }?.key })
    }

    /// The larger policy reuses its order.
    @Test(arguments: [10, 1000] as [Int64])
    func changesTakeEffectInTheNextPass(count: Int64) {
        var policy = policy(of: count)
        policy.set(ContentUse(last: 1000, count: 2), of: 1)
        policy.remove(2)
        policy.insert(EvictionCandidate(key: 5000, size: 100, use: ContentUse(last: 3500)))
        policy.reconsider(at: count * 1000 + 1)
        #expect(order(policy) == [3, 5000] + Array(4...count) + [1])
    }

    @Test func aProtectedObjectIsCheckedOnceInAPass() {
        var policy = policy(of: 100)
        var checks = 0
        while policy.evict({ candidate in
            checks += 1
            return candidate.key > 50
        }) != nil {}
        #expect(checks == 100)
        policy.reconsider(at: 100_000)
        #expect(order(policy) == Array(1...50))
    }

    @Test func smallObjectsAgeButOutlastTheLayersOfTheirImage() {
        var policy = EvictionPolicy()
        for (key, last, isSmall) in [(1, 0, true), (2, 5000, true), (3, 5000, false)]
            as [(Int64, Int64, Bool)]
        {
            policy.insert(
                EvictionCandidate(key: key, size: 100, use: ContentUse(last: last), isSmall: isSmall))
        }
        policy.reconsider(at: 5000)
        #expect(order(policy) == [1, 3, 2])
    }

    @Test func lookingAtTheLowestRemovesNothing() {
        let policy = policy(of: 10)
        #expect(policy.lowest(bytes: 250) { $0.key % 2 == 0 }.map(\.key) == [2, 4, 6])
        #expect(order(policy) == Array(1...10))
    }
}
