import ChunkStore
import ProxyFront
import PullThrough
import ServerTesting
import Support
import Synchronization
import Testing

@testable import ProxyTestSupport

/// What gossip is told of a node's store.
@Suite("Inventory for peers") struct PeerInventoryTests {
    private final class Told: Sendable {
        private let items = Mutex<Set<PeerInventory.Item>>([])
        var cached: Set<PeerInventory.Item> { items.withLock { $0 } }

        func hold(_ add: [PeerInventory.Item], _ remove: [PeerInventory.Item]) {
            items.withLock { $0 = $0.union(add).subtracting(remove) }
        }
    }

    private func keep(
        _ name: String, _ text: String, in node: TestNode, _ verified: Verification = .verified
    ) async throws -> Digest {
        let bytes = Array(text.utf8)
        let now = node.clock.storeClock.now
        let reference = Reference(
            name: try ReferenceName(name), digest: Digest(of: bytes), size: Int64(bytes.count), learned: now,
            checked: now, origin: .upstream("test"), verified: verified, access: .public)
        try await node.store.keep(bytes, as: reference, sync: true)
        return reference.digest
    }

    @Test func advertisesOnlyShareableContent() async throws {
        try await TestNode.running(TestNode.Settings("http://127.0.0.1:1")) { node in
            let old = try await keep("go/example.com/a@v1.0.0.mod", "old", in: node)
            _ = try await keep("gosum/example.com/a@v1.0.0.mod", "a pin", in: node)
            _ = try await keep("go/example.com/a@v1.1.0.mod", "unproven", in: node, .unverified)
            let told = Told()
            let inventory = PeerInventory(store: node.store, names: .all(), logger: .init(label: "test")) {
                told.hold($0, $1)
            }
            await inventory.run()
            let first: Set<PeerInventory.Item> = [
                .blob(old), .reference(try ReferenceName("go/example.com/a@v1.0.0.mod")),
            ]
            #expect(told.cached == first)
            let link = try ReferenceName("oci/quay.io/a@sha256:\(String(repeating: "a", count: 64))")
            let layer = try await keep(link.text, "l", in: node)
            #expect(told.cached == first.union([.blob(layer), .reference(link)]))
            let list = try await keep("go/example.com/a@list", "v1.0.0", in: node, .notApplicable)
            #expect(told.cached.contains(.blob(list)))
            #expect(told.cached.contains(.reference(try ReferenceName("go/example.com/a@list"))))
            try await node.store.remove(old, because: "a test")
            #expect(told.cached.isDisjoint(with: first))
        }
    }

    @Test func aTargetFollowsItsNameOnceTheZoneHasAnotherMember() async throws {
        try await TestNode.running(TestNode.Settings("http://127.0.0.1:1")) { node in
            let (name, told, hasNeighbors) = (try ReferenceName("oci/quay.io/a:v1"), Told(), Watched(false))
            func target() async throws -> InventoryItem {
                let reference = try #require(try await node.store.reference(name))
                return try #require(InventoryItem(serving: reference, .mutable))
            }
            let old = try await keep(name.text, "old", in: node, .notApplicable)
            let first = try await target()
            let inventory = PeerInventory(
                store: node.store, names: .all(), hasNeighbors: hasNeighbors, logger: .init(label: "test")
            ) { told.hold($0, $1) }
            async let running: Void = inventory.run()
            try await waitUntil { !told.cached.isEmpty }
            #expect(told.cached == [.blob(old), .reference(name)])
            hasNeighbors.update { $0 = true }
            await running
            #expect(told.cached == [.blob(old), .reference(name), first])
            let new = try await keep(name.text, "new", in: node, .notApplicable)
            let second = try await target()
            #expect(told.cached == [.blob(old), .blob(new), .reference(name), second])
            try await node.store.removeReference(name)
            #expect(told.cached == [.blob(old), .blob(new)])
            withExtendedLifetime(inventory) {}
        }
    }
}
