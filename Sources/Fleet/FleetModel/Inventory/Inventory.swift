import NodeTrust
import Support

/// The replicated records of the site inventory, or a change to them (Sources/Fleet/state-formats.md).
///
/// Merging keeps the greater entry of each ID under a total order, so it is commutative, associative and idempotent.
/// Times are seconds since 1970.
package struct Inventory: Codable, Sendable, Equatable {
    package struct Entry<Value: Codable & Sendable & Equatable>: Codable, Sendable, Equatable {
        package var value: Value
        /// The time of the last change, or more if that is needed to exceed the previous version.
        package var version: Int64
        package var removed = false

        package init(_ value: Value, now: Int64) {
            self.value = value
            version = now
        }

        var nextVersion: Int64 { min(version, .max - 1) + 1 }

        package func updated(now: Int64, _ change: (inout Value) -> Void) -> Entry {
            var next = self
            change(&next.value)
            if next != self { next.version = max(now, nextVersion) }
            return next
        }

        package var tombstone: Entry {
            var next = self
            next.removed = true
            return next
        }

        func supersedes(_ other: Entry?) -> Bool {
            guard let other else { return true }
            if removed != other.removed { return removed }
            if version != other.version { return version > other.version }
            return value != other.value
                && JSONCoding.canonical(other.value).lexicographicallyPrecedes(JSONCoding.canonical(value))
        }
    }

    /// The properties of a site that an operator can change.
    package struct Settings: Codable, Sendable, Equatable {
        package static let certificateNameLimit = 16

        package var labels: [String] = []
        package var timeZone: String?
        package var certificateNames: [String] = []
        /// The URL at which the site reaches the head office, if it is not the head office's own.
        package var parent: String?

        package init() {}
    }

    package struct Site: Codable, Sendable, Equatable {
        package enum Origin: String, Codable, Sendable { case added, adopted, imaged }

        package var name: String
        package var created: Int64
        package var origin: Origin
        package var secret: String
        package var settings: Settings

        package init(name: String, created: Int64, origin: Origin, secret: String, settings: Settings) {
            self.name = name
            self.created = created
            self.origin = origin
            self.secret = secret
            self.settings = settings
        }
    }

    /// One enrollment of a key. A revoked key can enroll again with another token.
    package struct Member: Codable, Sendable, Equatable {
        /// The ID of the site.
        package var site: String
        package var node: SiteRecord.Node
        /// The hash of the site token that the node used. Nil for an adopted node.
        package var token: String?
        /// The hash of the node's bearer token. Nil for an adopted node.
        package var credential: String?

        package init(site: String, node: SiteRecord.Node, token: String? = nil, credential: String? = nil) {
            self.site = site
            self.node = node
            self.token = token
            self.credential = credential
        }
    }

    package struct Token: Codable, Sendable, Equatable {
        package enum Scope: Codable, Sendable, Equatable {
            case site(id: String)
            /// Creates sites whose names match the pattern.
            case imaging(pattern: String, settings: Settings)
        }

        package var scope: Scope
        package var expires: Int64
        package var singleUse: Bool

        package init(scope: Scope, expires: Int64, singleUse: Bool) {
            self.scope = scope
            self.expires = expires
            self.singleUse = singleUse
        }
    }

    /// One write of a field that merges independently of all others. It is removed by the writes that have seen it,
    /// so a field with several remaining writes was changed concurrently.
    package struct Field: Codable, Sendable, Equatable {
        /// The ID of a site or member, or another name such as `all`.
        package var owner: String
        package var name: String
        /// Nil if the write unsets the field.
        package var text: String?
    }

    package struct FormatError: Error, CustomStringConvertible {
        package let description: String
    }

    private struct Header: Decodable { let format: Int }

    package typealias Table<Value: Codable & Sendable & Equatable> = [String: Entry<Value>]

    private var format = 1
    /// By random ID.
    package var sites: Table<Site> = [:]
    /// By an ID that is derived from the key and the token, or random for an adopted node.
    package var members: Table<Member> = [:]
    /// By the hash of the secret.
    package var tokens: Table<Token> = [:]

    // Newer data has tables of its own, because release 0.4.0 drops unknown fields of the entries that it replicates.
    // They are nil rather than empty, so that an inventory without them has the same bytes in that release.

    /// By the ID of a site, or by the hash of an imaging token.
    var scopes: Table<SiteScope>?
    /// By the ID of the site.
    package var authorities: Table<SiteAuthority>?
    /// The networks for which a node gets certificates, by the ID of the member.
    package var networks: Table<[String]>?
    /// By the ID of the write.
    package var fields: Table<Field>?
    /// For each site and member that has fields: their values in the newest record that was written without fields.
    var baselines: Table<[String: String]>?
    /// By the key of a head office node.
    package var receiptKeys: Table<ReceiptKey>?
    /// By the ID of the change. A decided one is removed.
    var returned: Table<ReturnedChange>?

    private static var tables: [any InventoryTable] {
        [
            StoredTable(\.sites), StoredTable(\.members), StoredTable(\.tokens),
            StoredTable(\.scopes.orEmpty),
            StoredTable(\.authorities.orEmpty), StoredTable(\.networks.orEmpty),
            StoredTable(\.fields.orEmpty), StoredTable(\.baselines.orEmpty),
            StoredTable(\.receiptKeys.orEmpty), StoredTable(\.returned.orEmpty),
        ]
    }

    package init() {}

    package subscript(scopeOf id: String) -> Entry<SiteScope>? {
        get { scopes?[id] }
        set { scopes.orEmpty[id] = newValue }
    }

    /// Merges lines of JSON. An unterminated line after the first is an interrupted append, and is ignored.
    package init(parsing bytes: [UInt8]) throws(FormatError) {
        let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).dropLast()
        guard !lines.isEmpty else { throw FormatError(description: "line 1 is incomplete") }
        for (index, line) in lines.enumerated() {
            guard let change = try? JSONCoding.decode(Inventory.self, from: line), change.format == format
            else {
                let isLater = (try? JSONCoding.decode(Header.self, from: line).format) ?? 0 > format
                throw FormatError(
                    description: "line \(index + 1) " + (isLater ? "is from a later release" : "is invalid"))
            }
            merge(change)
        }
    }

    /// One line of JSON. Equal inventories have equal bytes.
    package var encoded: [UInt8] { JSONCoding.canonical(self) + [UInt8(ascii: "\n")] }

    package var count: Int { Self.tables.reduce(0) { $0 + $1.count(in: self) } }
    package var isEmpty: Bool { count == 0 }

    /// The IDs of the records, and the owners of the fields.
    var owners: [String] {
        var records = self
        records.fields = nil
        return Self.tables.flatMap { $0.ids(in: records) } + fields.orEmpty.values.map(\.value.owner)
    }

    /// Returns the entries that would change `other` in a merge.
    package func newer(than other: Inventory) -> Inventory {
        var change = Inventory()
        for table in Self.tables { table.copy(from: self, newerThan: other, to: &change) }
        return change
    }

    package mutating func merge(_ other: Inventory) {
        for table in Self.tables { table.merge(other, into: &self) }
    }

    /// Returns the entries of all tables that have these IDs.
    func entries(withIDs ids: Set<String>) -> Inventory {
        var part = Inventory()
        for table in Self.tables { table.copy(ids, from: self, to: &part) }
        return part
    }
}
