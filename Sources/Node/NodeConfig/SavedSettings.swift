import NodeTrust
import Support

/// What a node remembers about its distributed settings (Sources/Fleet/wire-formats.md).
package struct SavedSettings: Codable, Sendable, Equatable {
    /// Settings that were tried and not confirmed. This is saved before the trial, which a crash may end.
    package struct Failure: Codable, Sendable, Equatable {
        /// The reason until the trial has a result.
        package static let interrupted = "the node stopped before it reached the head office with them"

        package var digest: UInt64
        package var count: Int
        package var reason: String

        package init(digest: UInt64, count: Int, reason: String) {
            self.digest = digest
            self.count = count
            self.reason = reason
        }
    }

    /// The ID of the site that `confirmed` and `failure` belong to.
    package var site: String?
    /// The last settings of the profile with which the node has reached the head office.
    package var confirmed: [SettingsLayer] = []
    package var failure: Failure?
    /// A copy for commands. The node itself derives this layer from its active revisions.
    package var rollouts: SettingsLayer?

    package init() {}

    package static func file(in dataDirectory: String) -> StateFile {
        StateFile(dataDirectory + "/fleet/settings.json", usesReserve: true)
    }

    /// Without a readable file, the profile's settings count as new. Blocks.
    package static func read(in dataDirectory: String) -> SavedSettings {
        (try? file(in: dataDirectory).read(SavedSettings.self)) ?? SavedSettings()
    }

    /// Forgets the settings of a site that the node has left.
    /// - Parameter current: the ID of the node's site; nil if it is unknown.
    package func forSite(_ current: String?) -> SavedSettings {
        guard let current else { return self }
        var next = site == nil || site == current ? self : SavedSettings()
        next.site = current
        next.rollouts = rollouts
        return next
    }

    /// Blocks.
    package static func read(for configuration: NodeConfiguration) -> SavedSettings {
        read(in: configuration.node.dataDirectory).forSite(configuration.settingsOwner)
    }

    /// The layers with which a node starts. A site's first settings apply at once, and later ones after their trial.
    package func layers(for configuration: NodeConfiguration) -> DistributedLayers {
        if case .absent = configuration.mode.site { return DistributedLayers(rollouts: rollouts) }
        let isFirst = confirmed.isEmpty && failure == nil
        return DistributedLayers(
            rollouts: rollouts, profile: isFirst ? configuration.offeredSettings ?? [] : confirmed)
    }
}

extension NodeConfiguration {
    /// The settings in the site's profile; nil if they are unknown.
    package var offeredSettings: [SettingsLayer]? {
        if let clientProfile { return clientProfile.settings.forClientNodes }
        return siteProfile?.additions.map { $0.settings ?? [] }
    }

    /// Identifies the site whose settings apply. A client node gets a new key with each site.
    package var settingsOwner: String? { siteProfile?.site.id ?? clientEnrollment?.key }
}

extension NodeConfiguration.Parsed {
    /// Adds the distributed settings in the data directory, which never cause an error or a warning. Blocks.
    func withSavedSettings() -> Self {
        let layers = SavedSettings.read(for: configuration).layers(for: configuration)
        guard !layers.all.isEmpty, var parsed = configuration.source?.parse(asFarAsValid: layers) else {
            return self
        }
        parsed.warnings = warnings
        return parsed
    }
}
