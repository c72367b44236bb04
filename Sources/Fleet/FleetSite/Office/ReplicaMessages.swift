import FleetModel

/// What a head office node tells the others about its state (docs/internals/wire-formats.md).
struct ReplicaSummary: Codable, Sendable {
    /// The digest of the inventory, in base64url.
    var inventory: String
    var rollouts: [String: RolloutVersion]
    /// Whether the node is changing a rollout, or is about to.
    var changing: Bool
    var failover: FailoverOffer
}

/// Orders the states of a rollout in the same way on every node.
struct RolloutVersion: Codable, Sendable, Comparable {
    var serial: UInt64
    var id: UInt64
    /// See `RolloutPublisher.Record.edits`.
    var edits: Int
    var digest: String

    init(_ signed: SignedRollout, _ record: RolloutPublisher.Record?) {
        (serial, id) = (signed.rollout.serial, signed.rollout.id)
        (edits, digest) = (record.map { $0.edits ?? 0 } ?? -2, "\(signed.payloadDigest)")
    }

    static func < (a: Self, b: Self) -> Bool {
        (a.serial, a.id, a.edits, a.digest) < (b.serial, b.id, b.edits, b.digest)
    }
}

/// A rollout as head office nodes exchange it. Each node signs the list with its own key.
struct RolloutReplica: Codable, Sendable {
    var rollout: Rollout
    /// Nil if the rollout is removed.
    var record: RolloutPublisher.Record?
}
