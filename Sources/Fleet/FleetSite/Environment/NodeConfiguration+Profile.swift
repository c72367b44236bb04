import FleetModel
import NodeConfig
import NodeTrust

extension NodeConfiguration {
    /// Returns the configuration with these settings of the profile, and with its present settings of rollouts.
    package func applying(profile: [SettingsLayer]) -> NodeConfiguration {
        guard profile != distributed.layers.profile else { return self }
        return applying(DistributedLayers(rollouts: distributed.layers.rollouts, profile: profile))
    }
}
