import Foundation
import Gossip
import Support
import Testing

@Suite("Inventories from malicious members")
struct HostileInventoryTests {
    /// Three nodes that know each other; the second holds ten things, the third lies about them.
    private func trio() throws -> CoreBench {
        var bench = try CoreBench(3)
        bench.run(for: .seconds(5))
        bench.give(.inventory(add: (1...10).map { InventoryID(rawValue: $0) }, remove: []), to: 1)
        bench.run(for: .seconds(5))
        return bench
    }

    /// What node 0 knows of the second one's inventory.
    private func log(in bench: CoreBench) throws -> InventoryLog {
        bench.cores[0].cluster[try location(in: bench)].inventory.log
    }

    /// Where node 0 keeps the second one.
    private func location(in bench: CoreBench) throws -> Int {
        try #require(bench.cores[0].cluster.position(of: bench.credentials[1].tag))
    }

    /// Lets node 0 take something as if it had come from elsewhere.
    private func tell(
        _ bench: inout CoreBench,
        _ what: (inout InventorySync, inout ClusterView) -> Void
    ) -> [GossipEffect] {
        bench.change(0) { what(&$0.inventories, &$0.cluster) }
    }

    private func page(
        of tag: NodeTag, epoch: UInt64, sequence: UInt64, hash: UInt64 = 0, more: Bool = false,
        ids: [UInt64] = []
    ) -> [UInt8] {
        InventoryPage(tag: tag, epoch: epoch, sequence: sequence, hash: hash, hasMore: more, ids: ids).encoded
    }

    @Test func rejectsChangesWithOverflowingSequenceNumbers() throws {
        var bench = try trio()
        let before = try log(in: bench)
        #expect(before.ids.count == 10)
        let tag = bench.credentials[1].tag
        for after: UInt64 in [.max, .max - 1, 1 << 63, before.sequence + 1, before.sequence, 0] as [UInt64] {
            for isOwn in [false, after > before.sequence] {
                _ = tell(&bench) { inventories, cluster in
                    inventories.handleChanges(
                        (100..<220).map { InventoryChange(id: $0, isAdd: true) }, of: tag,
                        epoch: before.epoch, after: after, isOwn: isOwn, &cluster)
                }
                #expect(try log(in: bench).sequence == before.sequence, "after \(after), \(isOwn)")
            }
        }
    }

    @Test func rejectsSnapshotOrHeadAtMaximumSequenceNumber() throws {
        var bench = try trio()
        let (tag, position) = (bench.credentials[1].tag, try location(in: bench))
        let before = try log(in: bench)
        for sequence: UInt64 in [.max, .max - 5, InventoryLog.sequenceLimit + 1] as [UInt64] {
            bench.run(for: .seconds(31))
            _ = tell(&bench) { inventories, cluster in
                inventories.readWhole(of: position, epoch: before.epoch, &cluster)
                inventories.handlePage(
                    page(of: tag, epoch: before.epoch, sequence: sequence), of: position, &cluster)
                inventories.handleHead(
                    of: position, epoch: before.epoch, sequence: sequence, hash: 1, &cluster)
                inventories.handleHint(tag, UInt32(truncatingIfNeeded: sequence) &+ 7, &cluster)
            }
            #expect(try log(in: bench).sequence == before.sequence)
        }
        #expect(try log(in: bench).ids.hash == before.ids.hash)
    }

    @Test func backsOffAfterEmptyPageOrHashMismatch() throws {
        var bench = try trio()
        let (tag, position) = (bench.credentials[1].tag, try location(in: bench))
        let epoch = try log(in: bench).epoch
        for bytes in [
            page(of: tag, epoch: epoch, sequence: 50, more: true),
            page(of: tag, epoch: epoch, sequence: 50, hash: 1, ids: [4, 5]),
        ] {
            bench.run(for: .seconds(31))
            let effects = tell(&bench) { inventories, cluster in
                inventories.readWhole(of: position, epoch: epoch, &cluster)
                #expect(cluster.effects.count == 1, "the first page is asked for")
                cluster.effects = []
                inventories.handlePage(bytes, of: position, &cluster)
            }
            #expect(effects.isEmpty)
        }
    }

    @Test func rejectsSnapshotWithUnsortedIDs() throws {
        var bench = try trio()
        let (tag, position) = (bench.credentials[1].tag, try location(in: bench))
        let before = try log(in: bench)
        for ids: [UInt64] in [[5, 4], [5, 5]] {
            bench.run(for: .seconds(31))
            _ = tell(&bench) { inventories, cluster in
                inventories.readWhole(of: position, epoch: before.epoch, &cluster)
                let hash = IDSet(sorted: ids).hash
                inventories.handlePage(
                    page(of: tag, epoch: before.epoch, sequence: 50, hash: hash, ids: ids), of: position,
                    &cluster)
            }
        }
        #expect(try log(in: bench).ids.hash == before.ids.hash)
    }

    @Test func limitsRepeatedSnapshotReads() throws {
        var bench = try trio()
        let position = try location(in: bench)
        let epoch = try log(in: bench).epoch
        bench.run(for: .seconds(31))
        var readings = 0
        for _ in 0..<100 {
            let effects = tell(&bench) { inventories, cluster in
                inventories.readWhole(of: position, epoch: epoch, &cluster)
                inventories.handlePage(nil, of: position, &cluster)
            }
            readings += effects.count { if case .exchange = $0 { true } else { false } }
            bench.run(for: .milliseconds(100))
        }
        #expect((1...6).contains(readings), "\(readings) in 10 s")
    }

    @Test func queriesOnlyWriterAfterRelayedChangesMismatch() throws {
        var bench = try trio()
        let (tag, position) = (bench.credentials[1].tag, try location(in: bench))
        let before = try log(in: bench)
        let low = UInt32(truncatingIfNeeded: before.sequence)
        let wrong = [InventoryChange(id: 99, isAdd: true)]
        _ = tell(&bench) { inventories, cluster in
            inventories.handleHint(tag, low + 1, &cluster)
            inventories.handleChanges(
                wrong, of: tag, epoch: before.epoch, after: before.sequence, isOwn: false, &cluster)
        }
        #expect(try log(in: bench).ids.contains(99), "another's word is taken until the writer speaks")
        bench.give(.inventory(add: [InventoryID(rawValue: 11)], remove: []), to: 1)
        let effects = tell(&bench) { inventories, cluster in
            inventories.handleHead(
                of: position, epoch: before.epoch, sequence: before.sequence + 1, hash: 1, &cluster)
            inventories.handleHint(tag, low + 2, &cluster)
            inventories.handleChanges(
                wrong, of: tag, epoch: before.epoch, after: 0, isOwn: false, &cluster)
        }
        #expect(try log(in: bench).sequence == 0, "all of it is to be read again")
        #expect(effects.contains { if case .event(.alarm) = $0 { true } else { false } })
        bench.run(for: .seconds(10))
        #expect(try log(in: bench).ids.count == 11)
    }
}
