import FleetModel

/// The outcome of an operator's change to the inventory.
package struct InventoryCommit: Sendable {
    /// Whether any record was saved.
    package var changed = false
    /// The names of the head office nodes that have not stored the change.
    package var notReplicatedTo: [String] = []

    /// For the operator.
    package var notes: [String] { Self.notes(notReplicatedTo: notReplicatedTo) }

    var removalNotes: [String] {
        notReplicatedTo.map {
            "not replicated to the head office node \($0) yet, which still accepts the revoked nodes and tokens; "
                + "reconnect or stop it, and see edgenode status"
        }
    }

    package static func notes(notReplicatedTo peers: [String]) -> [String] {
        peers.map { "not replicated to the head office node \($0) yet; see edgenode status" }
    }
}

/// The other nodes of a head office.
protocol InventoryReplicator: Sendable {
    /// The URLs to which enrolled sites can fail over.
    var peerURLs: [String] { get }

    /// Runs `body` on the newest state of all reachable nodes, while none of them runs another.
    func exclusively<Result: Sendable>(_ body: () async throws -> Result) async throws -> Result

    /// Makes the peers pull this node's state, and returns the names of those that have not.
    func push() async -> [String]

    /// Like `push()`, but waits only briefly, because a machine that joins cannot act on the result.
    func pushBriefly() async
}

extension EnrollmentService {
    /// Runs an operator's change on the newest inventory of the reachable head office nodes, while none of them runs
    /// another. Saves the records that `body` returns, and replicates them.
    package func change(_ body: (InventoryIndex) throws -> Inventory) async throws -> InventoryCommit {
        guard let replicator = replicator.value else {
            return InventoryCommit(changed: try await store.update(body))
        }
        let changed = try await replicator.exclusively { try await store.update(body) }
        return InventoryCommit(changed: changed, notReplicatedTo: await replicator.push())
    }
}
