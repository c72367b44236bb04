import Fleet
import Gossip
import Logging
import Support
import Testing

@testable import FleetSync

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
        #expect(own.obstacle(for: own) == nil)
        #expect(local.obstacle(for: own)?.contains("node.listen") == true)
        #expect(single.obstacle(for: own)?.contains("replicas = 2") == true)
    }
}
