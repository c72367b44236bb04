import NodeConfig
import NodeTrust

extension SettingsLayer {
    /// Checks a site's layers, given in rising precedence, as a node without settings of its own would that takes every
    /// distributable key. `refusal(ofKey:isUnrestricted:)` decides which keys an operator may set.
    /// - Parameter checked: how many of the first layers the caller has already checked.
    /// - Returns: the warnings.
    /// - Throws: `ConfigurationError`, whose issues have the layer's origin as `dropIn`.
    @discardableResult
    package static func check(_ layers: [SettingsLayer], after checked: Int = 0) throws(ConfigurationError)
        -> [ConfigurationIssue]
    {
        let source = try ConfigurationSource.ofAnySite("", sections: .ofSite)
        var warnings: [ConfigurationIssue] = []
        // A later layer must not hide an invalid value.
        for end in layers.indices.dropFirst(checked) {
            let parsed = try source.parse(DistributedLayers(profile: Array(layers[...end])))
            warnings = parsed.warnings
            guard parsed.configuration.storesContentOfClients else { continue }
            let message =
                "with hosted content, push or pass_credentials, a site's clients need a login for private content that "
                + "the head office does not host, and its nodes do not share private content"
            warnings.append(ConfigurationIssue(.document, key: "", message))
        }
        return warnings
    }

    /// Returns the keys for which a node without settings of its own restarts when its layers change.
    package static func keysNeedingRestart(from old: [SettingsLayer], to new: [SettingsLayer]) -> [String] {
        guard let source = try? ConfigurationSource.ofAnySite("", sections: .ofSite),
            let before = try? source.parse(DistributedLayers(profile: old)).configuration,
            let after = try? source.parse(DistributedLayers(profile: new)).configuration
        else { return [] }
        return after.reloaded(from: before).1.needRestart
    }
}
