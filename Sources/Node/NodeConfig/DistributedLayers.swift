import NodeTrust

/// The settings that a node has from the head office. They lie under its own files and environment.
package struct DistributedLayers: Sendable, Equatable {
    /// The settings of rollouts, which have the lowest precedence.
    package var rollouts: SettingsLayer?
    /// The settings of the site's profile, in rising precedence.
    package var profile: [SettingsLayer]

    package init(rollouts: SettingsLayer? = nil, profile: [SettingsLayer] = []) {
        self.rollouts = rollouts
        self.profile = profile
    }

    var all: [SettingsLayer] { [rollouts].compactMap(\.self) + profile }

    /// Removes the values that cause the issues, and returns their keys. It removes at least one value.
    mutating func remove(causesOf issues: [ConfigurationIssue]) -> [String] {
        func section(_ key: String) -> Substring { key.prefix { $0 != "." } }
        func isAbout(_ issue: ConfigurationIssue, _ key: String) -> Bool {
            issue.key == key || issue.key.hasPrefix(key + ".")
        }
        // A conflict between two keys may be reported at the node's own.
        let suspicions: [(_ origin: String, _ key: String) -> Bool] = [
            { origin, key in issues.contains { $0.dropIn == origin && isAbout($0, key) } },
            { _, key in issues.contains { section($0.key) == section(key) } },
            { _, key in ["registry", "vulndb", "sumdb"].contains(section(key)) },
            { _, _ in true },
        ]
        for isCause in suspicions {
            let keys = all.flatMap { layer in layer.values.keys.filter { isCause(layer.origin, $0) } }
            guard !keys.isEmpty else { continue }
            func cleaned(_ layer: SettingsLayer) -> SettingsLayer {
                SettingsLayer(
                    origin: layer.origin, values: layer.values.filter { !isCause(layer.origin, $0.key) })
            }
            self = DistributedLayers(rollouts: rollouts.map(cleaned), profile: profile.map(cleaned))
            return keys
        }
        return []
    }
}

/// The distributed layers of a configuration, and the parts of them that have no effect.
package struct AppliedLayers: Sendable, Equatable {
    package var layers = DistributedLayers()
    /// The keys of the profile that the node's own files or environment set too.
    package var overriddenKeys: [String] = []
    /// The keys that are left out, because they are invalid on this node.
    package var ignoredKeys: Set<String> = []
    /// Why those keys are invalid.
    package var problem: String?
    var withheld = WithheldSettings()

    /// Names the valid settings that this node does not apply, or not to everything, and says why.
    package var ineffective: String? { withheld.description }
}

extension [SettingsLayer] {
    /// The layers with only the keys that choose the route to the head office, or with only the others.
    package func filter(proxyKeys: Bool) -> Self {
        map { layer in
            let values = layer.values.filter { SettingsLayer.proxyKeys.contains($0.key) == proxyKeys }
            return SettingsLayer(origin: layer.origin, values: values)
        }.filter { !$0.values.isEmpty }
    }
}

extension SettingsLayer {
    /// These keys apply or are overridden together.
    package static let limitKeys = ["bandwidth.rate", "bandwidth.hours"]
    fileprivate static let proxyKeys = ["upstream.proxy", "upstream.no_proxy"]

    var setsLimits: Bool { Self.limitKeys.contains { values[$0] != nil } }
}
