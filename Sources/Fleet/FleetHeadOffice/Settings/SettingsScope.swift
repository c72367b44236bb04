import FleetModel
import NodeTrust

/// The sites that a group of settings is for (docs/fleet/sites.md).
enum SettingsScope: Equatable, Sendable {
    case all
    case label(String)
    case site(id: String)

    /// The start of the names of the inventory's fields that are settings.
    static let fieldPrefix = ReceiptReview.settingPrefix

    /// Returns the scopes of a site in the order of rising precedence.
    /// - Parameter id: nil for a site that does not exist yet.
    static func of(site id: String?, labels: [String]) -> [SettingsScope] {
        [.all] + labels.sorted().map(SettingsScope.label) + (id.map { [.site(id: $0)] } ?? [])
    }

    /// The owner of the scope's fields in the inventory.
    var owner: String {
        switch self {
        case .all: "all"
        case .label(let label): "label:\(label)"
        case .site(let id): id
        }
    }

    var origin: String {
        switch self {
        case .all: "all sites"
        case .label(let label): "label \(label)"
        case .site: "site"
        }
    }
}

extension InventoryIndex {
    func settings(of scope: SettingsScope) -> [String: String] {
        fields(of: scope.owner, prefix: SettingsScope.fieldPrefix)
    }

    /// Returns the settings of a site's profile.
    func settingsLayers(ofSite id: String?, labels: [String]) -> [SettingsLayer] {
        SettingsScope.of(site: id, labels: labels).layers(settings(of:))
    }

    /// Returns the change that sets keys, or unsets those with a nil value.
    func setting(_ values: [String: String?], of scope: SettingsScope, now: Int64) -> Inventory {
        let fields = values.map { (SettingsScope.fieldPrefix + $0.key, $0.value) }
        return setting(fields: Dictionary(uniqueKeysWithValues: fields), of: scope.owner, now: now)
    }
}

extension [SettingsScope] {
    /// Leaves out the scopes that have no values.
    func layers(_ values: (SettingsScope) -> [String: String]) -> [SettingsLayer] {
        map { SettingsLayer(origin: $0.origin, values: values($0)) }.filter { !$0.values.isEmpty }
    }
}
