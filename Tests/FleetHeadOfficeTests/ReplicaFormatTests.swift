import FleetModel
import Gossip
import Logging
import NodeTestSupport
import Support
import Testing

@testable import FleetHeadOffice
@testable import FleetPlan
@testable import FleetSite

struct ReplicaFormatTests {
    private let folder =
        "/" + #filePath.split(separator: "/").dropLast(2).joined(separator: "/")
        + "/Data/releases/fleet-replicas"

    private func read<Value: Decodable>(_ name: String) throws -> Value {
        try #require(try StateFile("\(folder)/\(name)").read(Value.self))
    }

    @Test func aRolloutKeepsItsReleasedVersionWithAnotherSigner() throws {
        let summary: ReplicaSummary = try read("summary.json")
        let replica: RolloutReplica = try read("rollout.json")
        let signed = try SignedRollout(replica.rollout, key: try NodeKey.generate())
        #expect(summary.rollouts["till"] == RolloutVersion(signed, replica.record))
        #expect(replica.record?.history.map(\.revision) == [1, 2])
    }

    /// Returns the mutations of a fixture that can be decoded.
    private func mutations<Value: Decodable>(of name: String, as type: Value.Type) throws -> [Value] {
        let bytes = try #require(try StateFile("\(folder)/\(name)").read())
        var mutator = Mutator(seed: 55)
        let values = (0..<1500).compactMap { _ in try? JSONCoding.decode(type, from: mutator.mutated(bytes)) }
        #expect(values.count > 50)
        return values
    }

    @Test func aMutatedSummaryIsRejectedOrOrdered() throws {
        let own: ReplicaSummary = try read("summary.json")
        let known = try #require(own.rollouts["till"])
        for summary in try mutations(of: "summary.json", as: ReplicaSummary.self) {
            _ = summary.failover.obstacle(for: own.failover, name: "b")
            for version in summary.rollouts.values {
                let relations: [Bool] = [version < known, version == known, version > known]
                #expect(relations.filter { $0 }.count == 1)
            }
        }
    }

    @Test func aMutatedRolloutIsRejectedOrCanBeContinued() throws {
        let key = try NodeKey.generate()
        for replica in try mutations(of: "rollout.json", as: RolloutReplica.self) {
            let rollout = replica.rollout
            guard let signed = try? SignedRollout(rollout, key: key), var record = replica.record else {
                continue
            }
            #expect(try SignedRollout(parsing: signed.bytes) == signed)
            let next = Rollout(rollout.name, after: rollout, rollout.content, record.draft.delivery, now: 1)
            record.append(next, after: rollout)
            var history = RolloutHistory(name: rollout.name, revisions: record.log ?? [])
            history.record(next)
            for revision in history.revisions { _ = history.diff(of: revision) }
            #expect(history.revisions.last?.id == next.id)
        }
    }

    @Test func releasedFilesAreRead() throws {
        let replica: RolloutReplica = try read("rollout.json")
        let ledger = TransferLedger(directory: folder, logger: Logger(label: "test"))
        #expect(try #require(ledger.entry(for: replica.rollout)).plainBytes > 0)
        let urls: [String: String] = try read("replicas.json")
        #expect(Array(urls.values) == ["https://hq2.corp.example:4890"])
    }

    @Test func theReleasedReplyAsksForAList() throws {
        let bytes = try #require(try StateFile("\(folder)/reply").read())
        let reply = try SyncReply(parsing: bytes)
        #expect(reply.wanted == ["till"])
        #expect(reply.encoded == bytes)
    }

    @Test func sitesDoNotFailOverToALoopbackAddressOrToUnreplicatedContent() throws {
        let own = (try read("summary.json") as ReplicaSummary).failover
        var (local, single) = (own, own)
        (local.isLoopback, single.isReplicated) = (true, false)
        #expect(own.obstacle(for: own, name: "b") == nil)
        #expect(local.obstacle(for: own, name: "b")?.remedy.contains("node.listen") == true)
        #expect(single.obstacle(for: own, name: "b")?.remedy.contains("replicas = 2") == true)
    }
}
