import Foundation
import Gossip
import Testing

@Suite("Membership")
struct MembershipTests {
    @Test func nodesDiscoverEachOtherThroughOneSeed() throws {
        var bench = try CoreBench(5)
        bench.run(for: .seconds(5))
        for observer in 0..<5 {
            for subject in 0..<5 where subject != observer {
                #expect(bench.state(of: subject, seenBy: observer) == .alive, "\(subject) by \(observer)")
            }
        }
    }

    @Test func silentNodeBecomesSuspectThenUnreachableThenRecovers() throws {
        var bench = try CoreBench(5)
        bench.run(for: .seconds(5))
        bench.silent = [4]
        bench.run(for: .seconds(3))
        #expect(
            bench.events[0].contains(.suspected(bench.credentials[4].id))
                || bench.state(of: 4, seenBy: 0) == .alive)
        bench.run(for: .seconds(30))
        for observer in 0..<4 {
            #expect(bench.state(of: 4, seenBy: observer) == .dead)
            let id = bench.credentials[4].id
            let (suspected, died) = (
                try #require(bench.events[observer].firstIndex(of: .suspected(id))),
                try #require(bench.events[observer].firstIndex(of: .died(id)))
            )
            #expect(suspected < died)
        }
        // The others are still whole among themselves.
        #expect(bench.state(of: 1, seenBy: 0) == .alive)
        bench.silent = []
        bench.run(for: .seconds(60))
        for observer in 0..<4 { #expect(bench.state(of: 4, seenBy: observer) == .alive) }
        #expect(bench.events[0].contains(.returned(bench.credentials[4].id)))
    }

    @Test func retriesUnreachableMemberIndefinitelyAtBoundedRate() throws {
        var bench = try CoreBench(2)
        bench.run(for: .seconds(5))
        // A short-lived member would be forgotten.
        bench.skip(.seconds(13 * 3600))
        bench.silent = [1]
        bench.run(for: .seconds(60))
        #expect(bench.state(of: 1, seenBy: 0) == .dead)
        bench.run(for: .seconds(86_400))
        bench.forgetTraffic()
        bench.run(for: .seconds(600))
        let tries = bench.exchangesTried[0] ?? 0
        #expect((20...120).contains(tries), "\(tries) tries in 10 min")
        bench.silent = []
        bench.run(for: .seconds(30))
        #expect(bench.state(of: 1, seenBy: 0) == .alive)
    }

    @Test func joinsSeedThatStartsLate() throws {
        var bench = try CoreBench(2)
        bench.silent = [0]
        bench.run(for: .seconds(3600))
        #expect(bench.cores[1].members(now: bench.now).isEmpty)
        #expect(bench.events[1].filter { if case .seedFailed = $0 { true } else { false } }.count == 1)
        bench.silent = []
        bench.run(for: .seconds(80))
        #expect(bench.state(of: 0, seenBy: 1) == .alive)
        #expect(bench.state(of: 1, seenBy: 0) == .alive)
    }

    @Test func refutesSuspicionWithHigherIncarnation() throws {
        var bench = try CoreBench(4)
        bench.run(for: .seconds(5))
        let accused = bench.credentials[3]
        let before = bench.cores[3].ownRecord.incarnation
        let accuser = bench.credentials[1].tag
        bench.change(0) {
            $0.suspicions.handleAccusation(
                of: accused.tag, before, by: accuser, isDirect: false, &$0.cluster)
        }
        #expect(bench.state(of: 3, seenBy: 0) == .suspect)
        bench.run(for: .seconds(10))
        #expect(bench.cores[3].ownRecord.incarnation > before)
        for observer in 0..<3 {
            #expect(bench.state(of: 3, seenBy: observer) == .alive)
            #expect(!bench.events[observer].contains(.died(accused.id)))
        }
    }

    @Test func limitsRefutationsToFivePerSecond() throws {
        var bench = try CoreBench(3)
        bench.run(for: .seconds(20))
        let (accused, accuser) = (bench.credentials[0].tag, bench.credentials[1].tag)
        let before = bench.cores[0].ownRecord.incarnation
        for _ in 0..<1000 {
            let current = bench.cores[0].ownRecord.incarnation
            bench.change(0) {
                $0.suspicions.handleAccusation(
                    of: accused, current, by: accuser, isDirect: true, &$0.cluster)
            }
            bench.run(for: .milliseconds(10))
            #expect(bench.cores[0].health <= 2)
        }
        let records = bench.cores[0].ownRecord.incarnation.rawValue - before.rawValue
        #expect((40...51).contains(records), "\(records) in 10 s")
    }

    @Test func leavingMemberIsNotDeclaredDead() throws {
        var bench = try CoreBench(4)
        bench.run(for: .seconds(5))
        bench.give(.leave, to: 3)
        bench.silent = [3]
        bench.run(for: .seconds(60))
        for observer in 0..<3 {
            #expect(bench.state(of: 3, seenBy: observer) == .left)
            #expect(!bench.events[observer].contains(.died(bench.credentials[3].id)))
        }
        #expect(bench.cores[3].nextWake == .distantFuture)
    }

    @Test func restartedNodeRejoinsWithoutSeed() throws {
        var bench = try CoreBench(3)
        bench.run(for: .seconds(20))
        let boot = bench.cores[2].ownRecord.incarnation.boot
        bench.restart(2, state: bench.kept[2])
        #expect(bench.cores[2].ownRecord.incarnation.boot == boot + 1)
        #expect(bench.cores[2].members(now: bench.now).count == 2)
        bench.run(for: .seconds(5))
        for other in 0..<2 {
            #expect(bench.state(of: other, seenBy: 2) == .alive)
            #expect(
                bench.cores[other].view(of: bench.credentials[2].id, now: bench.now)?.incarnation.boot == boot
                    + 1)
        }
    }

    @Test func rejoinsWithHigherBootCountAfterDiskLoss() throws {
        var bench = try CoreBench(3)
        bench.run(for: .seconds(5))
        for _ in 0..<3 {
            bench.restart(2, seeds: [CoreBench.endpoint(0)], state: bench.kept[2])
            bench.run(for: .seconds(6))
        }
        let before = bench.cores[2].ownRecord.incarnation
        bench.restart(2, seeds: [CoreBench.endpoint(0)], state: [])
        bench.run(for: .seconds(90))
        #expect(
            bench.cores[2].ownRecord.incarnation > before
                || bench.cores[2].ownRecord.incarnation.boot != before.boot)
        for other in 0..<2 {
            #expect(bench.state(of: 2, seenBy: other) == .alive)
            #expect(
                bench.cores[other].view(of: bench.credentials[2].id, now: bench.now)?.incarnation.boot
                    == bench.cores[2].ownRecord.incarnation.boot)
        }
    }

    @Test func detectsEachRestartFromSameDiskImage() throws {
        var bench = try CoreBench(3)
        bench.run(for: .seconds(20))
        let disk = bench.kept[2]
        bench.restart(2, state: disk)
        bench.run(for: .seconds(3600))
        bench.restart(2, state: disk)
        bench.run(for: .seconds(90))
        for other in 0..<2 {
            #expect(bench.state(of: 2, seenBy: other) == .alive)
            bench.events[other] = []
        }
        bench.run(for: .seconds(600))
        for other in 0..<2 { #expect(!bench.events[other].contains(.died(bench.credentials[2].id))) }
    }

    @Test func throttlesIncarnationRaceBetweenNodesSharingKey() throws {
        var bench = try CoreBench(3)
        bench.run(for: .seconds(20))
        let (first, disk) = (bench.cores[2].ownRecord.incarnation.boot, bench.kept[2])
        bench.restart(2, state: disk)
        bench.add(bench.credentials[2], seeds: [CoreBench.endpoint(0)], state: disk)
        bench.run(for: .seconds(60))
        let starts = bench.cores[2].ownRecord.incarnation.boot - first
        #expect(starts <= 30, "\(starts) in a minute")
    }

    @Test func rejectsNodesFromOtherClusterOrRoot() throws {
        var bench = try CoreBench(2)
        let other = try TestCluster()
        bench.add(try other.credentials(), seeds: [CoreBench.endpoint(0)])
        bench.run(for: .seconds(30))
        #expect(bench.cores[0].members(now: bench.now).map(\.node) == [bench.credentials[1].id])
        #expect(
            bench.events[0].contains {
                if case .refused(bench.credentials[2].id, _) = $0 { true } else { false }
            })
    }

    @Test func idleNodesStayWithinBandwidthBudget() throws {
        var bench = try CoreBench(10)
        bench.run(for: .seconds(60))
        bench.forgetTraffic()
        bench.run(for: .seconds(300))
        let bytes = bench.sent.reduce(0) { $0 + $1.bytes.count + 28 } + bench.exchangeBytes
        let rate = Double(bytes * 8) / 300 / 10
        print(
            "idle: \(Int(rate)) bit/s sent by each of 10 nodes, \(bench.exchangeBytes / 300 * 8 / 10) of it over TCP"
        )
        #expect(rate < 4000)
        #expect(rate > 500)
    }

    @Test func confirmationsShortenSuspicionTimeoutToMinimum() {
        var suspicion = Suspicion(
            since: GossipTime(), span: (.seconds(3), .seconds(18)), confirmations: 3)
        var last = Duration.seconds(1000)
        for count in 1...6 {
            let isNew = suspicion.add(NodeTag(rawValue: UInt64(count)), isDirect: false, limit: 6)
            #expect(isNew)
            let span = suspicion.deadline - GossipTime()
            if count == 1 { #expect(span == .seconds(18)) }
            #expect(span <= last)
            #expect(span >= .seconds(3))
            last = span
        }
        #expect(last == .seconds(3))
    }
}
