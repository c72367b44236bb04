import FleetModel

/// The author of a change of a rollout, and its precondition.
struct ChangeContext: Sendable {
    var author: String?
    /// The revision that must be the newest; 0 if the rollout must not exist.
    var expectedRevision: Int?
    /// Throws if the author may not release this content.
    var authorize: @Sendable (Rollout.Content) async throws -> Void = { _ in }
}

/// The response to a change of a rollout.
package struct RolloutChange: Codable, Sendable, Equatable {
    package var name: String
    package var revision: Int
    /// False if the rollout already was as requested.
    package var changed = true
    /// True if only this node was rolled back.
    package var local = false
    package var notes: [String] = []
    /// The revision that was created or, after a dry run, would be.
    package var details: RolloutHistory.Revision?
    package var diff: RolloutDiff?
    /// Only after a dry run, and only if it could be computed.
    package var estimate: TransferEstimate?
}
