import Foundation
import Testing

/// Zones of 2 to 50 unequal nodes whose stores begin full, with reboots, lost machines, partitions, outages, moving
/// tags and wrong clocks.
@Suite("Zone simulation") struct ZoneSimulationTests {
    private static let seedCount: UInt64 =
        ProcessInfo.processInfo.environment["EDGENODE_SOAK"] == "1" ? 1500 : 90

    /// `EDGENODE_SEED` adds one seed, to repeat a failure of the long form.
    private static let addedSeed = ProcessInfo.processInfo.environment["EDGENODE_SEED"].flatMap { UInt64($0) }

    @Test func aZoneKeepsItsPromiseAndCopyingEnds() {
        var runs: [SimulatedZone.Counts] = []
        for seed in [Self.addedSeed].compactMap(\.self) + (1...Self.seedCount) {
            let zone = SimulatedZone(seed: seed)
            do { try zone.run() } catch { Issue.record("seed \(seed): \(error); \(zone.details)") }
            runs.append(zone.counts)
        }
        func total(_ count: (SimulatedZone.Counts) -> Int) -> Int { runs.map(count).reduce(0, +) }
        print(
            "zone simulation: \(total(\.pullsChecked)) pulls checked, \(total(\.unknownOrders)) with an unknown order,",
            "\(total(\.copies)) copies, \(total(\.evictions)) duplicates and \(total(\.losses)) only copies evicted"
        )
        for count in [
            \SimulatedZone.Counts.copies, \.evictions, \.refusedEvictions, \.losses, \.imagesChecked,
        ] {
            #expect(total { $0[keyPath: count] } > runs.count)
        }
        #expect(total(\.unknownOrders) * 100 < total(\.pullsChecked))
    }

    @Test(arguments: [
        (SimulatedZone.Defect.evictionIgnoresValue, SimulatedZone.Violation.lastCopyEvicted),
        (.evictionTrustsInventories, .lastCopyEvicted),
        (.copiesDisplaceAnything, .copyingDoesNotEnd),
        (.rarityOutranksUse, .contentMissing),
        (.outagesAreIgnored, .irreplaceableDisplaced),
        (.lostCopiesAreNotReplaced, .contentMissing),
        (.ownAnswerWins, .wrongVersion),
        (.wallClocksDecide, .tagMovedBackward),
        (.copiedNamesAreNotStated, .wrongVersion),
    ]) func aDefectIsCaught(defect: SimulatedZone.Defect, as expected: SimulatedZone.Violation) {
        let isCaught = (1...Self.seedCount).contains { seed in
            do throws(SimulatedZone.Violation) {
                try SimulatedZone(seed: seed, defect: defect).run()
                return false
            } catch {
                return error == expected
            }
        }
        #expect(isCaught)
    }
}
