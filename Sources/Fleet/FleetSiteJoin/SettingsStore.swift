import FleetConfig
import FleetModel
import FleetPlan
import Logging
import NodeConfig
import NodeEnvironment
import NodeTrust
import Support

/// Keeps the `SettingsPlan` and its file, and chooses the settings with which the node starts.
package struct SettingsStore: Sendable {
    private let current = Watched(SettingsPlan(SavedSettings(), at: .now))
    /// The data directory, and the content of the file there.
    private let stored = Watched<(directory: String, content: SavedSettings)?>(nil)
    private let needsRestart = Watched(false)
    private let isResuming: Bool
    private let logger: Logger

    /// - Parameter plan: the plan that the node had before it restarted itself. The file records a trial as failed.
    package init(resuming plan: SettingsPlan?, logger: Logger) {
        self.logger = logger
        isResuming = plan != nil
        if let plan { keep(plan) }
    }

    package var plan: SettingsPlan { current.value }
    /// The content of the file.
    package var written: SavedSettings { stored.value?.content ?? SavedSettings() }

    package func keep(_ plan: SettingsPlan) { current.update { $0 = plan } }

    /// Blocks.
    package func write(_ saved: SavedSettings) throws {
        guard let directory = stored.value?.directory else { return }
        try SavedSettings.file(in: directory).write(try JSONCoding.encode(saved))
        stored.update { $0?.content = saved }
    }

    package func requestRestart() { needsRestart.update { $0 = true } }

    /// Returns false if the task is cancelled.
    package func waitForRestartRequest() async -> Bool { (try? await needsRestart.wait { $0 }) == true }

    /// Returns the configuration with which the node starts. Blocks.
    package func starting(_ configuration: NodeConfiguration, rollouts: SettingsLayer?) -> NodeConfiguration {
        load(for: configuration)
        beginFirstTrial(for: configuration)
        var layers = DistributedLayers(rollouts: rollouts, profile: plan.layers)
        if case .absent = configuration.mode.site { layers.profile = [] }
        let isPlain = layers == DistributedLayers() && configuration.distributed.layers == layers
        return isPlain ? configuration : configuration.applying(layers)
    }

    private func load(for configuration: NodeConfiguration) {
        let saved = SavedSettings.read(for: configuration)
        stored.update { $0 = (configuration.node.dataDirectory, saved) }
        let site = configuration.settingsOwner
        let hasChangedSite = site != nil && site != plan.saved.site
        if !isResuming || hasChangedSite { keep(SettingsPlan(saved, at: .now)) }
    }

    /// A site's first settings are on trial from the start, without a probe.
    private func beginFirstTrial(for configuration: NodeConfiguration) {
        var next = plan
        let first = next.saved.layers(for: configuration).profile
        guard next.saved.confirmed.isEmpty, !first.isEmpty, configuration.fleet.acceptsSettings,
            !DataDirectory(configuration.node.dataDirectory).isInUse
        else { return }
        next.begin(first, at: .now)
        // Without the record, settings that crash the node would do so at every start.
        if (try? write(next.saved)) != nil { keep(next) }
    }

    /// Gives up the settings that may have kept the node from starting.
    /// - Returns: whether another start may succeed.
    package func revert(afterFailedStart error: any Error) -> Bool {
        let isInvalid = (error as? CommandFailure)?.status == .configuration
        let hasReverted = current.update {
            $0.failStart("the node does not start with them: \(error)", isInvalid: isInvalid, at: .now)
        }
        if hasReverted {
            logger.error("failed to start; retrying without the head office's latest settings: \(error)")
        }
        return hasReverted
    }
}
