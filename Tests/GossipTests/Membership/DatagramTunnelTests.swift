import Foundation
import Gossip
import Support
import Testing

/// Gossip over TCP between members that UDP does not connect.
@Suite struct DatagramTunnelTests {
    private static func isTunneled(_ bench: CoreBench, from: Int, to: Int) -> Bool {
        bench.cores[from].view(of: bench.credentials[to].id, now: bench.now)?.isTunneled == true
    }

    private static func suspicions(_ bench: CoreBench) -> [GossipEvent] {
        bench.events.joined().filter { if case .suspected = $0 { true } else { false } }
    }

    /// Checks that node 1 learns of an object of node 0, and that only one of them gets a lease.
    private static func expectSharing(_ bench: inout CoreBench, seed: UInt64) {
        let id = InventoryID(rawValue: seed)
        bench.give(.inventory(add: [id], remove: []), to: 0)
        bench.run(for: .seconds(3))
        #expect(bench.cores[1].holders(of: id, now: bench.now) == [bench.credentials[0].id])
        for number in 0...1 {
            let token = seed + UInt64(number)
            bench.give(.ask(InventoryID(rawValue: seed + 1), wantsLease: true, token: token), to: number)
        }
        #expect(bench.answers[seed + 1]?.lease == .leased(by: bench.credentials[0].id))
    }

    @Test(arguments: [[[0, 1]], [[1, 0]], [[0, 1], [1, 0]]], [2, 3])
    func sharesWhileUDPIsBlockedAndReturnsToIt(blocked: [[Int]], count: Int) throws {
        var bench = try CoreBench(count)
        bench.run(for: .seconds(10))
        bench.blockedUDP = Set(blocked)
        bench.run(for: .seconds(6))
        #expect(Self.isTunneled(bench, from: 0, to: 1) && Self.isTunneled(bench, from: 1, to: 0))
        #expect(count == 2 || !Self.isTunneled(bench, from: 0, to: 2))
        Self.expectSharing(&bench, seed: 100)

        bench.blockedUDP = []
        bench.run(for: .seconds(4))
        #expect(!Self.isTunneled(bench, from: 0, to: 1) && !Self.isTunneled(bench, from: 1, to: 0))
        Self.expectSharing(&bench, seed: 200)
        #expect(Self.suspicions(bench) == [])
    }

    @Test(arguments: 2...8) func zoneWithoutUDPFormsAndSharesWithoutSuspicion(count: Int) throws {
        var bench = try CoreBench(count)
        bench.widest = 0
        bench.run(for: .seconds(30))
        Self.expectSharing(&bench, seed: 100)
        #expect(Self.suspicions(bench) == [])
    }

    @Test func detectsCrashAsFastAsOverUDP() throws {
        func detectionTime(widest: Int) throws -> Duration {
            var bench = try CoreBench(2)
            bench.widest = widest
            bench.run(for: .seconds(20))
            bench.silent = [1]
            let start = bench.now
            for _ in 0..<300 where bench.state(of: 1, seenBy: 0) != .dead {
                bench.run(for: .milliseconds(100))
            }
            return bench.now - start
        }
        let (overUDP, overTCP) = (try detectionTime(widest: .max), try detectionTime(widest: 0))
        #expect(overUDP <= .seconds(5) && overTCP <= .seconds(5))
    }

    @Test func olderMemberIsAskedOnceAndThenSuspected() throws {
        var bench = try CoreBench(2)
        bench.run(for: .seconds(10))
        (bench.widest, bench.hasTunnels) = (0, false)
        bench.run(for: .seconds(60))
        #expect(bench.events[0].contains(.died(bench.credentials[1].id)))
        #expect(bench.refusedBatches == 2)
    }

    @Test func readsReleasedBatchAndRejectsTruncatedOrOversizedOnes() throws {
        let batch = DatagramBatch(isUDPBlocked: true, datagrams: [[1, 2, 3], [4]])
        let fixture = URL(
            filePath: "../../Data/releases/datagram-batch/batch", relativeTo: URL(filePath: #filePath))
        #expect(try batch.encoded == [UInt8](Data(contentsOf: fixture)))
        #expect(try DatagramBatch(parsing: batch.encoded + [9]) == batch)
        let oversized = [
            DatagramBatch(datagrams: Array(repeating: [1], count: DatagramBatch.limit + 1)),
            DatagramBatch(datagrams: [Array(repeating: 1, count: DatagramHeader.datagramLimit + 1)]),
        ]
        let truncated = batch.encoded.indices.map { Array(batch.encoded.prefix($0)) }
        for bytes in oversized.map(\.encoded) + truncated {
            #expect(throws: WireError.self) { try DatagramBatch(parsing: bytes) }
        }
    }
}
