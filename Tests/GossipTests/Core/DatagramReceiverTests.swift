import Foundation
import Gossip
import Testing

@Suite("Incoming datagrams")
struct DatagramReceiverTests {
    /// Two nodes that know each other.
    private func pair() throws -> CoreBench {
        var bench = try CoreBench(2)
        bench.run(for: .seconds(5))
        return bench
    }

    /// A datagram that node 1 made for node 0 and that did not arrive.
    private func lost(_ bench: inout CoreBench) throws -> [UInt8] {
        bench.silent = [1]
        bench.forgetTraffic()
        bench.run(for: .milliseconds(1_600))
        bench.silent = []
        return try #require(bench.sent.first { $0.from == 1 && $0.to == 0 }).bytes
    }

    /// A datagram of node 1 for node 0 with any messages.
    private func sealed(_ messages: [GossipMessage], _ bench: CoreBench) throws -> [UInt8] {
        let (sender, receiver) = (bench.credentials[1], bench.credentials[0])
        let shared = try #require(sender.key.sharedSecret(with: receiver.id))
        let boots = (bench.cores[1].ownRecord.incarnation.boot, bench.cores[0].ownRecord.incarnation.boot)
        let key = DatagramKey(
            shared: shared, secret: sender.secret, cluster: bench.cluster.id, sender: sender.id,
            senderBoot: boots.0, receiver: receiver.id, receiverBoot: boots.1)
        return key.seal(
            messages.flatMap(\.encoded), sender: sender.tag, boot: boots.0, counter: 1 << 40,
            random: [UInt8](repeating: 7, count: 16))
    }

    @Test func acceptsReplayedDatagramOnlyOnce() throws {
        var bench = try pair()
        let datagram = try lost(&bench)
        let before = bench.cores[0].drops
        bench.give(.datagram(datagram, from: CoreBench.endpoint(1)), to: 0)
        #expect(bench.cores[0].drops == before)
        bench.give(.datagram(datagram, from: CoreBench.endpoint(1)), to: 0)
        #expect(bench.cores[0].drops.replayed == before.replayed + 1)
    }

    @Test func ignoresDatagramFromUnknownNode() throws {
        var bench = try pair()
        let other = try TestCluster().credentials()
        bench.forgetTraffic()
        let bytes = DatagramKey.unprotected.seal(
            [1, 4, 0, 0, 0, 0], sender: other.tag, boot: 1, counter: 1, random: .init(repeating: 0, count: 16)
        )
        for _ in 0..<1000 { bench.give(.datagram(bytes, from: CoreBench.endpoint(7)), to: 0) }
        #expect(bench.sent.isEmpty)
        #expect(bench.cores[0].drops.strange == 1000)
        #expect(bench.cores[0].members(now: bench.now).count == 1)
    }

    @Test func neverAnswersForgedDatagrams() throws {
        var bench = try pair()
        let datagram = try lost(&bench)
        bench.forgetTraffic()
        let before = bench.cores[0].drops.total
        for bit in 0..<datagram.count * 8 {
            var changed = datagram
            changed[bit / 8] ^= 1 << (bit % 8)
            bench.give(.datagram(changed, from: CoreBench.endpoint(1)), to: 0)
        }
        #expect(bench.sent.isEmpty)
        #expect(bench.cores[0].drops.total == before + UInt64(datagram.count * 8))
        // And the real one is still taken.
        bench.give(.datagram(datagram, from: CoreBench.endpoint(1)), to: 0)
        #expect(bench.cores[0].drops.total == before + UInt64(datagram.count * 8))
    }

    @Test func forgedFloodDoesNotConsumeMemberRateLimit() throws {
        var bench = try pair()
        let datagram = try lost(&bench)
        var forged = datagram
        forged[forged.count - 1] ^= 1
        for _ in 0..<5000 { bench.give(.datagram(forged, from: CoreBench.endpoint(1)), to: 0) }
        let flooding = bench.cores[0].drops.flooding
        bench.give(.datagram(datagram, from: CoreBench.endpoint(1)), to: 0)
        #expect(bench.cores[0].drops.flooding == flooding)
        #expect(flooding == 0)
        bench.give(.datagram(datagram, from: CoreBench.endpoint(1)), to: 0)
        #expect(bench.cores[0].drops.replayed > 0)
    }

    @Test func limitsRepliesPerDatagram() throws {
        var bench = try pair()
        let request = GossipMessage.recordRequest(bench.credentials[0].tag)
        let count = DatagramHeader.messageLimit / request.encoded.count
        let datagram = try sealed(Array(repeating: request, count: count), bench)
        bench.forgetTraffic()
        bench.give(.datagram(datagram, from: CoreBench.endpoint(1)), to: 0)
        let answers = bench.sent.filter { $0.from == 0 }.reduce(0) { $0 + $1.bytes.count }
        let card = GossipMessage.certifiedRecord(bench.cores[0].certifiedRecord).encoded.count
        #expect(answers >= GossipCore.answerLimit * card)
        #expect(answers < GossipCore.answerLimit * (card + DatagramHeader.overhead))
        #expect(bench.cores[0].drops.flooding == UInt64(count - GossipCore.answerLimit))
    }

    @Test func refutesManySuspicionsInOneDatagramOnce() throws {
        var bench = try pair()
        let (accused, accuser) = (bench.credentials[0].tag, bench.credentials[1].tag)
        let before = bench.cores[0].ownRecord.incarnation
        let accusations = (0..<40).map {
            GossipMessage.accusation(
                accused, Incarnation(rawValue: before.rawValue + $0), accuser: accuser)
        }
        let datagram = try sealed(accusations, bench)
        bench.give(.datagram(datagram, from: CoreBench.endpoint(1)), to: 0)
        #expect(bench.cores[0].ownRecord.incarnation.rawValue == before.rawValue + 1)
        #expect(bench.cores[0].health <= 1)
    }

    @Test func rateLimitsFloodingMember() {
        var budget = RateBudget()
        var now = GossipTime(nanoseconds: 1)
        let taken = (0..<5000).count { _ in budget.consume(rate: 2000, now: now) }
        #expect(taken == 2000)
        now = now + .milliseconds(100)
        #expect((0..<5000).count { _ in budget.consume(rate: 2000, now: now) } == 200)
    }

    @Test func dropsDatagramsFromRevokedMember() throws {
        var bench = try CoreBench(3)
        bench.run(for: .seconds(5))
        let list = RevocationList(
            cluster: bench.cluster.id, number: 1, issued: bench.wall, serials: [],
            keys: [bench.credentials[1].id],
            root: bench.cluster.root)
        bench.give(.revocations(list), to: 0)
        bench.forgetTraffic()
        let before = bench.cores[0].drops.refused
        bench.run(for: .seconds(120))
        #expect(bench.cores[0].drops.refused > before)
        #expect(!bench.sent.contains { $0.from == 0 && $0.to == 1 })
        // The list reached the third without anybody's doing.
        #expect(bench.cores[2].cluster.trust.revocations?.number == 1)
    }

    /// With `EDGENODE_MEASURE=1` there are enough of them to measure the time that one costs.
    @Test func countsInvalidDatagramsByReasonWithoutReplying() throws {
        var bench = try pair()
        let good = try lost(&bench)
        var forged = good + [UInt8](repeating: 0, count: DatagramHeader.datagramLimit - good.count)
        forged[20] ^= 0x40
        var unknown = good
        unknown[1] ^= 1
        var laterBoot = forged
        laterBoot[11] ^= 0x40
        bench.give(.datagram(good, from: CoreBench.endpoint(1)), to: 0)
        let count = ProcessInfo.processInfo.environment["EDGENODE_MEASURE"] == nil ? 20 : 50_000
        let floods: [(String, [UInt8], WritableKeyPath<DatagramDrops, UInt64>)] = [
            ("stranger", unknown, \.strange), ("replayed", good, \.replayed),
            ("forged, 1,232 bytes", forged, \.forged), ("forged, of a later start", laterBoot, \.forged),
        ]
        bench.forgetTraffic()
        for (name, bytes, reason) in floods {
            var expected = bench.cores[0].drops
            expected[keyPath: reason] += UInt64(count)
            let span = ContinuousClock().measure {
                for _ in 0..<count { bench.give(.datagram(bytes, from: CoreBench.endpoint(1)), to: 0) }
            }
            print("\(name): \(span / .microseconds(count)) us")
            #expect(bench.cores[0].drops == expected, "\(name)")
        }
        #expect(bench.sent.isEmpty)
    }
}
