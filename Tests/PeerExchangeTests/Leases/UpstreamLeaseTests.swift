import Gossip
import PeerExchange
import ServerTesting
import Support
import Testing

/// A lease between two members that own everything between them, over loopback.
@Suite("Upstream leases", .timeLimit(.minutes(2))) struct UpstreamLeaseTests {
    private func pair() async throws -> (TestMember, TestMember) {
        let root = try TestRoot()
        let one = try await TestMember(try root.credentials())
        let two = try await TestMember(
            try root.credentials(), seeds: [.init(endpoint: one.endpoint, node: one.id)])
        #expect(await one.sees([two.id]))
        #expect(await two.sees([one.id]))
        return (one, two)
    }

    private func isCached(_ id: InventoryID, by holder: TestMember, as other: TestMember) async -> Bool {
        await other.gossip.ask(id, wantsLease: false).fetchers.contains(holder.id)
    }

    @Test func renewsLeaseUntilReleased() async throws {
        let (one, two) = try await pair()
        for number in 0..<4 as Range<UInt64> {
            let id = InventoryID(rawValue: number)
            // Nobody has granted it yet, so what the other learns comes from renewals.
            var lease: UpstreamLease? = UpstreamLease(
                id, gossip: one.gossip, every: .milliseconds(20), clock: ContinuousClock())
            try await waitUntil { await isCached(id, by: one, as: two) }
            #expect(await two.gossip.ask(id, wantsLease: true).lease == .leased(by: one.id))
            #expect(lease?.isLost == false)
            lease = nil
            try await waitUntil {
                if case .granted = await two.gossip.ask(id, wantsLease: true).lease { true } else { false }
            }
        }
        await one.stop()
        await two.stop()
    }

    @Test func losesLeaseWhenPrimaryOwnerReportsAnotherHolder() async throws {
        let (one, two) = try await pair()
        for number in 10..<14 as Range<UInt64> {
            let id = InventoryID(rawValue: number)
            try await waitUntil {
                let answer = await two.gossip.ask(id, wantsLease: true)
                if case .granted = answer.lease { return answer.isFirstOwner }
                return false
            }
            let kept = UpstreamLease(
                id, gossip: two.gossip, every: .milliseconds(200), clock: ContinuousClock())
            let late = UpstreamLease(
                id, gossip: one.gossip, every: .milliseconds(20), clock: ContinuousClock())
            let (before, after) = (OneShot<Void>(), OneShot<Void>())
            late.onLoss { before.fulfil(()) }
            try await before.value()
            #expect(late.isLost)
            late.onLoss { after.fulfil(()) }
            #expect(after.current != nil)
            #expect(!kept.isLost)
            #expect(await isCached(id, by: two, as: one))
        }
        await one.stop()
        await two.stop()
    }
}
