import FleetModel
import FleetPlan

/// Orders the states of a rollout in the same way on every node.
struct RolloutVersion: Codable, Sendable, Comparable {
    var serial: UInt64
    var id: UInt64
    /// See `PublishedRollout.edits`.
    var edits: Int
    var digest: String

    init(_ signed: SignedRollout, _ record: PublishedRollout?) {
        serial = signed.rollout.serial
        id = signed.rollout.id
        edits = record.map { $0.edits ?? 0 } ?? -2
        digest = "\(signed.payloadDigest)"
    }

    static func < (a: Self, b: Self) -> Bool {
        (a.serial, a.id, a.edits, a.digest) < (b.serial, b.id, b.edits, b.digest)
    }
}

/// A rollout as head office nodes exchange it. Each node signs the list with its own key.
struct RolloutReplica: Codable, Sendable {
    var rollout: Rollout
    /// Nil if the rollout is removed.
    var record: PublishedRollout?
}
