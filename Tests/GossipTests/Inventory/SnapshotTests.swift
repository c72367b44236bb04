import Gossip
import Testing

@Suite("Snapshots of inventories")
struct SnapshotTests {
    @Test func doesNotRestartSnapshotWhenFirstPageChanges() throws {
        var bench = try CoreBench(2)
        bench.run(for: .seconds(5))
        bench.silent = [1]
        let ids = (1...250_000).map { InventoryID(rawValue: $0) }
        bench.give(.inventory(add: ids, remove: []), to: 1)
        let position = try #require(bench.cores[0].cluster.position(of: bench.credentials[1].tag))
        let epoch = bench.cores[0].cluster[position].inventory.log.epoch
        var effects = bench.change(0) { $0.inventories.readWhole(of: position, epoch: epoch, &$0.cluster) }
        for page in 1...3 {
            guard case .exchange(_, _, _, let request) = try #require(effects.first) else {
                Issue.record("page \(page) is not asked for")
                return
            }
            bench.give(.exchangeRequest(request, from: bench.credentials[0].id, token: 1), to: 1)
            let answer = try #require(bench.replies[1])
            effects = bench.change(0) { $0.inventories.handlePage(answer, of: position, &$0.cluster) }
            if page == 1 {
                bench.give(
                    .inventory(add: [InventoryID(rawValue: 0)], remove: [ids[5], ids[240_000]]), to: 1)
            }
        }
        #expect(effects.contains { if case .event(.inventoryChanged) = $0 { true } else { false } })
        bench.silent = []
        bench.forgetTraffic()
        bench.run(for: .seconds(10))
        let (known, truth) = (
            bench.cores[0].cluster[position].inventory.log, bench.cores[1].cluster.own.log
        )
        #expect(known.ids.hash == truth.ids.hash && known.ids.count == 249_999)
        #expect(bench.exchangeBytes < 100_000, "a page is larger")
        #expect(!bench.events[0].contains { if case .alarm = $0 { true } else { false } })
    }
}
