import FleetProblems
import NodeConfig
import NodeTrust
import Problems

/// An enrollment decides the site's name and labels, and adds to the trusted keys.
extension FleetSettings {
    package func layer(for state: NodeMode.Site) -> SectionLayer? {
        switch state {
        case .absent, .corrupt: nil
        case .enrolled(let enrollment): layer(ofSite: enrollment.profile)
        case .client(let enrollment): layer(ofClient: enrollment.profile)
        case .corruptClient: layer(ofClient: nil)
        }
    }

    private func layer(ofSite profile: SiteProfile) -> SectionLayer {
        var layer = layer(name: profile.site.name, labels: profile.site.labels, signers: profile.signers)
        layer.conflicts = ignoredKeys(name: profile.site.name, labels: profile.site.labels).map {
            Problem(.siteSettingIgnored, subject: $0)
        }
        if !reports { layer.conflicts.append(Problem(.siteReportsDisabled)) }
        return layer
    }

    private func layer(ofClient profile: ClientProfile?) -> SectionLayer {
        var layer = layer(name: profile?.site, labels: profile?.labels, signers: profile?.signers ?? [])
        layer.conflicts = ignoredKeys(name: profile?.site, labels: profile?.labels ?? []).map {
            Problem(.clientSettingIgnored, subject: $0)
        }
        return layer
    }

    private func layer(name: String?, labels: [String]?, signers: [String]) -> SectionLayer {
        let keys = Set(trustedKeys.map(\.description) + signers).sorted()
        var layer = SectionLayer()
        layer.table = .table(of: [
            "site": name.map { .string($0) }, "labels": .strings(labels), "trusted_keys": .strings(keys),
        ])
        layer.replacedVariables = [
            "EDGENODE_FLEET_SITE", "EDGENODE_FLEET_LABELS", "EDGENODE_FLEET_TRUSTED_KEYS",
        ]
        layer.checkedKeys = ["fleet.trusted_keys"]
        return layer
    }

    private func ignoredKeys(name: String?, labels enrolled: [String]) -> [String] {
        var keys: [String] = []
        if !site.isEmpty, site != name { keys.append("fleet.site") }
        if !Set(labels).isSubset(of: enrolled) { keys.append("fleet.labels") }
        return keys
    }
}
