import Support

/// A tombstone in compact form.
package struct Removal: Codable, Hashable, Sendable {
    package enum Kind: UInt8, Codable, Sendable, CaseIterable { case site, member, token }

    let kind: Kind
    let id: String
    /// The ID of the site, or the hash of an imaging token.
    let owner: String
    /// The site's name or the member's key. Empty for a token.
    let subject: String
}

/// The tombstones of an inventory, distributed over the receipts of the enrolled sites (Sources/Fleet/wire-formats.md).
///
/// A removed site returns no receipt, so other sites have to remember its removal. Each removal goes to one group of
/// sites, which bounds both the size of a receipt and the number of profiles that a removal changes.
struct RemovalIndex: Sendable {
    /// A group has between half this number of sites and this number, on average.
    static let groupSize = 16
    /// The removals of each kind that a receipt carries for its own site, and again for its group.
    static let limit = 64
    private static let slotCount = 1024

    /// The versions of the tombstones, by a hash of their owner.
    private var slots: [Int: [Removal: Int64]] = [:]
    private var enrolledSites: Set<String> = []

    /// Applies a change that is about to be merged into `inventory`.
    mutating func record(_ change: Inventory, replacing inventory: Inventory) {
        record(change.sites, inventory.sites) {
            Removal(kind: .site, id: $0, owner: $0, subject: $1.name)
        }
        record(change.members, inventory.members) {
            Removal(kind: .member, id: $0, owner: $1.site, subject: $1.node.key)
        }
        record(change.tokens, inventory.tokens) { hash, token in
            let owner = if case .site(let id) = token.scope { id } else { hash }
            return Removal(kind: .token, id: hash, owner: owner, subject: "")
        }
    }

    private mutating func record<Value>(
        _ change: Inventory.Table<Value>, _ former: Inventory.Table<Value>,
        as removal: (String, Value) -> Removal
    ) {
        for (id, entry) in change where entry.removed {
            if let old = former[id].map({ removal(id, $0.value) }) { slots[Self.slot(old.owner)]?[old] = nil }
            let new = removal(id, entry.value)
            slots[Self.slot(new.owner), default: [:]][new] = entry.version
        }
    }

    mutating func set(site name: String, isEnrolled: Bool) {
        if isEnrolled { enrolledSites.insert(name) } else { enrolledSites.remove(name) }
    }

    /// Returns the removals for a site's receipt, sorted by ID.
    /// - Parameter owners: the site and the earlier sites of its name.
    func removals(forSite id: String, owners: Set<String>) -> [Removal] {
        guard !slots.isEmpty else { return [] }
        var groups = 1
        while groups < Self.slotCount, groups * Self.groupSize < enrolledSites.count { groups *= 2 }
        let shared = stride(from: Self.slot(id) % groups, to: Self.slotCount, by: groups).flatMap {
            slots[$0] ?? [:]
        }
        let own = Set(owners.map(Self.slot)).flatMap { slots[$0] ?? [:] }.filter {
            owners.contains($0.key.owner)
        }
        return Set(Self.newest(own) + Self.newest(shared)).sorted {
            ($0.id, $0.kind.rawValue) < ($1.id, $1.kind.rawValue)
        }
    }

    private static func newest(_ removals: [(key: Removal, value: Int64)]) -> [Removal] {
        let sorted = removals.sorted { ($0.value, $0.key.id) > ($1.value, $1.key.id) }.map(\.key)
        return Removal.Kind.allCases.flatMap { kind in sorted.filter { $0.kind == kind }.prefix(limit) }
    }

    private static func slot(_ owner: String) -> Int {
        SHA256.hash(Array(owner.utf8)).prefix(2).reduce(0) { $0 << 8 | Int($1) } % slotCount
    }
}
