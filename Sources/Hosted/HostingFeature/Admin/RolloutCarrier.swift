import Bundles

/// A part of the node that puts rollouts into bundles, and accepts them from bundles. The fleet provides it.
package protocol RolloutCarrier: Sendable {
    /// Adds the signed list and the content of a rollout.
    func adding(rollout name: String, to request: ExportRequest) async throws -> ExportRequest
    /// Hands a signed list to the node, and waits until it is installed. Returns a note for the user.
    func accept(list: [UInt8]) async throws -> String
}
