import Support

/// The replicated records of the site inventory, or a change to them (docs/internals/store-format.md).
///
/// Merging keeps the greater entry of each ID under a total order, so it is commutative, associative and idempotent.
/// Times are seconds since 1970.
package struct Inventory: Codable, Sendable, Equatable {
    package struct Entry<Value: Codable & Sendable & Equatable>: Codable, Sendable, Equatable {
        package var value: Value
        /// The time of the last change, or more if that is needed to exceed the previous version.
        package var version: Int64
        package var removed = false

        package init(_ value: Value, now: Int64) { (self.value, version) = (value, now) }

        package func updated(now: Int64, _ change: (inout Value) -> Void) -> Entry {
            var next = self
            change(&next.value)
            if next != self { next.version = max(now, min(version, .max - 1) + 1) }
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
            return value != other.value && json(other.value).lexicographicallyPrecedes(json(value))
        }
    }

    /// The properties of a site that an operator can change.
    package struct Settings: Codable, Sendable, Equatable {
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
            (self.name, self.created, self.origin) = (name, created, origin)
            (self.secret, self.settings) = (secret, settings)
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
            (self.site, self.node, self.token, self.credential) = (site, node, token, credential)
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
            (self.scope, self.expires, self.singleUse) = (scope, expires, singleUse)
        }
    }

    package struct FormatError: Error, CustomStringConvertible {
        package let description: String
    }

    private struct Header: Decodable { let format: Int }

    private var format = 1
    /// By random ID.
    package var sites: [String: Entry<Site>] = [:]
    /// By an ID that is derived from the key and the token, or random for an adopted node.
    package var members: [String: Entry<Member>] = [:]
    /// By the hash of the secret.
    package var tokens: [String: Entry<Token>] = [:]
    /// By the ID of a site, or by the hash of an imaging token. This is a table of its own, because release 0.4.0
    /// drops unknown fields of the entries that it replicates. It is nil rather than empty, so that an inventory
    /// without scopes has the same bytes in that release.
    private var scopes: [String: Entry<SiteScope>]?
    /// By the ID of the site. This table and the next are separate from `sites` and `members`, because a head office
    /// node of release 0.4.0 drops unknown fields from the entries that it changes. They are nil rather than empty.
    package var authorities: [String: Entry<SiteAuthority>]?
    /// The networks for which a node gets certificates, by the ID of the member.
    package var networks: [String: Entry<[String]>]?

    package init() {}

    package subscript(scopeOf id: String) -> Entry<SiteScope>? {
        get { scopes?[id] }
        set {
            var table = scopes.take() ?? [:]
            table[id] = newValue
            scopes = table.isEmpty ? nil : table
        }
    }

    var scopeIDs: [String] { scopes.map { Array($0.keys) } ?? [] }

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
    package var encoded: [UInt8] { Self.json(self) + [UInt8(ascii: "\n")] }

    package var count: Int {
        sites.count + members.count + tokens.count + (authorities?.count ?? 0) + (networks?.count ?? 0)
            + (scopes?.count ?? 0)
    }
    package var isEmpty: Bool { count == 0 }

    /// Returns the entries that would change `other` in a merge.
    package func newer(than other: Inventory) -> Inventory {
        var change = Inventory()
        change.sites = sites.filter { $1.supersedes(other.sites[$0]) }
        change.members = members.filter { $1.supersedes(other.members[$0]) }
        change.tokens = tokens.filter { $1.supersedes(other.tokens[$0]) }
        for (id, scope) in scopes ?? [:] where scope.supersedes(other[scopeOf: id]) {
            change[scopeOf: id] = scope
        }
        change.authorities = Self.newer(authorities, than: other.authorities)
        change.networks = Self.newer(networks, than: other.networks)
        return change
    }

    private static func newer<Value>(_ table: [String: Entry<Value>]?, than other: [String: Entry<Value>]?)
        -> [String: Entry<Value>]?
    {
        guard let found = table?.filter({ $1.supersedes(other?[$0]) }), !found.isEmpty else { return nil }
        return found
    }

    package mutating func merge(_ other: Inventory) {
        let change = other.newer(than: self)
        sites.merge(change.sites) { $1 }
        members.merge(change.members) { $1 }
        tokens.merge(change.tokens) { $1 }
        for (id, scope) in change.scopes ?? [:] { self[scopeOf: id] = scope }
        if let added = change.authorities { authorities = (authorities.take() ?? [:]).merging(added) { $1 } }
        if let added = change.networks { networks = (networks.take() ?? [:]).merging(added) { $1 } }
    }

    static func json(_ value: some Encodable) -> [UInt8] {
        do { return try JSONCoding.encode(value) } catch {
            preconditionFailure("strings and integers can always be encoded: \(error)")
        }
    }
}
