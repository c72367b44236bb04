import FleetModel
import Gossip
import NodeConfig
import OCI

/// The `[fleet]` section: this node's site, and whose rollouts it accepts.
package struct FleetSettings: Sendable, Equatable {
    /// If empty, the zone or the node's name is used.
    package var site = ""
    package var labels: [String] = []
    package var trustedKeys: [NodeID] = []
    /// Empty unless `fleet.platforms` is set.
    package var listedPlatforms: [Platform] = []
    package var interval = Duration.seconds(30)
    package var reports = true
    package var requiresLogin = false
    package var acceptsSettings = true
    /// Whether a head office accepts receipts and returned lists at any time, and without approval.
    package var trustsReturns = false
    package var hasUnrestrictedSettings = false

    package init() {}

    /// Never empty. A site adds the platforms of its clients, unless some are listed.
    package var platforms: [Platform] { listedPlatforms.isEmpty ? [.ofThisMachine] : listedPlatforms }
}

extension FleetSettings: AddedSection, KeyedSection {
    package static let tableName = "fleet"
    package static let position = SectionPosition.site

    package static var keys: [SectionKey<Self>] {
        [
            SectionKey("site", \.site, .string, on: .reload),
            SectionKey("labels", \.labels, .strings, on: .reload),
            SectionKey("trusted_keys", \.trustedKeys, .nodeKeys, on: .reload),
            SectionKey("platforms", \.listedPlatforms, on: .reload) { section, key, fallback in
                section.read(key, SettingKind<Platform>.platform.list(), or: fallback)
            },
            SectionKey(
                "interval", \.interval, .duration(.milliseconds(100)...Duration.seconds(86_400)), on: .reload),
            SectionKey("report", \.reports, .flag, on: .reload),
            SectionKey("require_login", \.requiresLogin, .flag, on: .reload),
            SectionKey("accept_settings", \.acceptsSettings, .flag, on: .reload),
            SectionKey("trust_returns", \.trustsReturns, .flag, on: .reload),
            SectionKey("unrestricted_settings", \.hasUnrestrictedSettings, .flag, on: .reload),
        ]
    }

    package init(
        reading reader: ConfigurationReader, after earlier: NodeConfiguration, environment _: [String: String]
    ) {
        self.init()
        let section = reader.section(Self.self)
        if earlier.bandwidth.isMetered { interval = .seconds(145) }
        read(section)
        if !site.isEmpty, !MemberRecord.isName(site) {
            section.refuse(
                "site", "must be at most 63 letters, digits, dots and dashes, such as \"shop-oslo\"")
        }
        if labels.count > SiteIdentity.labelLimit || !labels.allSatisfy(SiteIdentity.isLabel) {
            section.refuse(
                "labels",
                "must be at most \(SiteIdentity.labelLimit) labels of up to 63 characters, such as \"region=north\""
            )
        }
    }

    package func provide(_ values: inout ProvidedValues) {
        values.platforms = platforms
        values.siteName = site
        values.siteLabels = labels
        values.signers = trustedKeys
        values.contactInterval = interval
        values.acceptsSettings = acceptsSettings
        values.hasUnrestrictedSettings = hasUnrestrictedSettings
    }
}

extension NodeConfiguration {
    package var fleet: FleetSettings { self[FleetSettings.self] }
}
