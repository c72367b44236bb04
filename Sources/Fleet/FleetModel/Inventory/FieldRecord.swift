import NodeTrust

/// A record whose changeable properties merge as independent fields (Sources/Fleet/state-formats.md).
/// The record itself holds the merged values, for lookups and for release 0.4.0.
protocol FieldRecord: Codable, Sendable, Equatable {
    static var table: WritableKeyPath<Inventory, Inventory.Table<Self>> { get }
    /// The start of the names of its fields.
    static var prefix: String { get }
    /// Whether head office nodes of release 0.4.0 change these records, which they do without writing fields.
    static var hasBaseline: Bool { get }

    /// By the name without the prefix. The setter leaves out the values that exceed a limit.
    var fields: [String: String] { get set }
}

extension Inventory {
    static var fieldRecords: [any FieldRecord.Type] {
        [Site.self, Member.self, SiteScope.self, SiteAuthority.self]
    }
}

extension Inventory.Site: FieldRecord {
    static var table: WritableKeyPath<Inventory, Inventory.Table<Self>> { \.sites }
    static let prefix = "site."
    static let hasBaseline = true

    var fields: [String: String] {
        get {
            var fields = [String: String](members: settings.certificateNames, prefix: "certificate-name.")
            for (key, labels) in Dictionary(grouping: settings.labels, by: { $0.prefix { $0 != "=" } }) {
                fields["label.\(key)"] = labels.joined(separator: " ")
            }
            fields["time-zone"] = settings.timeZone
            fields["parent"] = settings.parent
            return fields
        }
        set {
            let labels = newValue.filter { $0.key.hasPrefix("label.") }.values
                .flatMap { $0.split(separator: " ") }.map(String.init)
            settings.labels = Array(labels.sorted().prefix(SiteIdentity.labelLimit))
            settings.certificateNames = newValue.members(
                prefix: "certificate-name.", limit: Inventory.Settings.certificateNameLimit)
            settings.timeZone = newValue["time-zone"]
            settings.parent = newValue["parent"]
        }
    }
}

extension Inventory.Member: FieldRecord {
    static var table: WritableKeyPath<Inventory, Inventory.Table<Self>> { \.members }
    static let prefix = "node."
    static let hasBaseline = true

    var fields: [String: String] {
        get {
            ["name": node.name, "address": node.address, "credential": credential].compactMapValues { $0 }
        }
        set {
            node.name = newValue["name"] ?? node.name
            node.address = newValue["address"]
            credential = newValue["credential"]
        }
    }
}

extension SiteScope: FieldRecord {
    static var table: WritableKeyPath<Inventory, Inventory.Table<Self>> { \.scopes.orEmpty }
    static let prefix = "scope."
    static let hasBaseline = false

    var fields: [String: String] {
        get {
            var fields = [String: String](members: patterns, prefix: "allow.")
            fields["mode"] = mode?.rawValue
            return fields
        }
        set {
            // A mode of a later release must not widen the scope.
            mode = newValue["mode"].map { Mode(rawValue: $0) ?? .rollouts }
            patterns = newValue.members(prefix: "allow.", limit: Self.patternLimit)
        }
    }
}

extension SiteAuthority: FieldRecord {
    static var table: WritableKeyPath<Inventory, Inventory.Table<Self>> { \.authorities.orEmpty }
    static let prefix = "ca."
    static let hasBaseline = false

    var fields: [String: String] {
        get { ["kind": kind.rawValue] }
        set { kind = newValue["kind"].flatMap(Kind.init) ?? kind }
    }
}

/// A set has one field for each of its members.
extension [String: String] {
    fileprivate init(members: [String], prefix: String) {
        self.init(members.map { (prefix + $0, "yes") }) { first, _ in first }
    }

    fileprivate func members(prefix: String, limit: Int) -> [String] {
        keys.filter { $0.hasPrefix(prefix) }.sorted().prefix(limit).map { String($0.dropFirst(prefix.count)) }
    }

    /// The names whose values differ in `other`.
    func names(changedIn other: Self) -> [String] {
        Set(keys).union(other.keys).filter { self[$0] != other[$0] }
    }
}
