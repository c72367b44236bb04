import FleetModel
import Gossip
import Logging
import Testing

@testable import FleetSite
@testable import NodeTestSupport

struct RolloutLibraryTests {
    let directory: TemporaryDirectory
    let key: NodeKey

    init() throws {
        directory = try TemporaryDirectory()
        key = try #require(try NodeKey(seedBytes: [UInt8](repeating: 1, count: 32)))
    }

    private func open() -> RolloutLibrary {
        RolloutLibrary(directory: directory.path, logger: Logger(label: "test"))
    }

    private func signed(_ name: String = "app", serial: Int64 = 1, removed: Bool = false) throws
        -> SignedRollout
    {
        var rollout = Rollout(name, after: nil, Rollout.Content(), Rollout.Delivery(), now: serial)
        rollout.removed = removed
        return try SignedRollout(rollout, key: key)
    }

    @Test func addingTheSameRolloutTwiceChangesNothing() async throws {
        let library = open()
        #expect(try await library.add(signed()))
        #expect(try await !library.add(signed()))
    }

    @Test(arguments: [false, true])
    func refusesAReplayAfterARestart(removed: Bool) async throws {
        try await open().add(signed())
        try await open().add(signed(serial: 2, removed: removed))
        await #expect(throws: RolloutLibrary.Refusal.self) { try await open().add(signed()) }
        #expect(open().rollouts.map(\.serial) == [2])
    }

    @Test func ignoresAFileWithAnInvalidSignature() async throws {
        try await open().add(signed())
        var bytes = try signed("other").bytes
        bytes[bytes.count - 1] ^= 1
        _ = try directory.write(bytes, to: "other.rollout")
        #expect(open().rollouts.map(\.name) == ["app"])
    }

    @Test func removedRolloutsDoNotCountTowardsTheLimit() async throws {
        let library = open()
        for number in 1...Rollout.countLimit { try await library.add(signed("app-\(number)")) }
        await #expect(throws: RolloutLibrary.Refusal.self) { try await library.add(signed()) }
        try await library.add(signed("app-1", serial: 2, removed: true))
        #expect(try await library.add(signed()))
    }
}
