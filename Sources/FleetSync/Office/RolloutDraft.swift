import Fleet

/// The request to create a revision: the JSON body of `POST /api/v1/rollouts/NAME`.
package struct RolloutDraft: Codable, Sendable, Equatable {
    package struct Image: Codable, Sendable, Equatable {
        /// An image, or a selector of tags.
        package var name: String
        /// Where the name was written, for messages.
        package var location: String?

        package init(name: String, location: String?) { (self.name, self.location) = (name, location) }
    }

    /// The canary time of a revision that only `rollout promote` releases.
    static let manualPromotion = Int(Int32.max)

    package var images: [Image] = []
    /// The store's names of module files, which the node must have.
    package var files: [String] = []
    package var settings: String?
    package var delivery = Rollout.Delivery()
    /// The interval at which the images are resolved again.
    package var refreshSeconds: Int?
    /// How long the canaries must have been complete before the other sites proceed.
    package var canarySeconds = 0

    package init() {}

    /// The canary time as the history records it.
    func canarySeconds(of rollout: Rollout) -> Int? {
        (1..<Self.manualPromotion).contains(canarySeconds) && !rollout.delivery.canaries.isEmpty
            ? canarySeconds : nil
    }
}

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
