import Support

import class FoundationEssentials.JSONDecoder

/// The request to create a revision: the JSON body of `POST /api/v1/rollouts/NAME`.
package struct RolloutDraft: Codable, Sendable, Equatable {
    package struct Image: Codable, Sendable, Equatable {
        /// An image, or a selector of tags.
        package var name: String
        /// Where the name was written, for messages.
        package var location: String?
        /// The platforms that a compose file names for the image.
        package var platforms: [String]?

        package init(name: String, location: String?) { (self.name, self.location) = (name, location) }
    }

    /// The canary time of a revision that only `rollout promote` releases.
    package static let manualPromotion = Int(Int32.max)
    package static let settingsByteLimit = 1 << 20
    private static let termLimit = 16
    private static let settingsLimits = TOMLLimits(entries: 10_000)
    private static let limits = JSONLimits(
        lists: ["images": Rollout.imageLimit, "files": Rollout.fileLimit],
        strings: ["settings": settingsByteLimit])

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

    /// Decodes a request's body. The settings are only measured, because not every caller may send any.
    package init(parsing bytes: [UInt8]) throws(CommandFailure) {
        do {
            self = try Self.limits.decode(Self.self, from: bytes, keys: .convertFromSnakeCase)
        } catch let excess as LimitExceeded {
            throw CommandFailure(
                .usage,
                "the rollout exceeds a limit: \(excess); split it, or select sites by patterns or labels")
        } catch {
            throw CommandFailure(.usage, "the body is not a valid rollout; use edgenode rollout create")
        }
        guard (delivery.targets + delivery.canaries).allSatisfy({ $0.terms.count <= Self.termLimit }) else {
            throw CommandFailure(.usage, "a selector of sites has more than \(Self.termLimit) terms")
        }
        do { try Self.settingsLimits.check(settings ?? "") } catch {
            throw CommandFailure(.usage, "settings:\(error.line ?? 1): \(error)")
        }
    }

    /// The canary time as the history records it.
    package func canarySeconds(of rollout: Rollout) -> Int? {
        (1..<Self.manualPromotion).contains(canarySeconds) && !rollout.delivery.canaries.isEmpty
            ? canarySeconds : nil
    }
}
