import NodeTrust

/// Builds and merges receipts (docs/fleet/backup.md).
extension InventoryIndex {
    /// The field of a member that a receipt has restored.
    private static let returnedField = "restore.returned"

    package func hasReturned(node key: String) -> Bool {
        member(key: key).flatMap { field(Self.returnedField, of: $0.key) } != nil
    }

    /// Takes time in proportion to the size of the receipt.
    package func receipt(ofSite id: String) -> SiteReceipt? {
        guard let site = site(id: id) else { return nil }
        let owners = receiptOwners(of: site, id: id)
        let writeIDs = owners.flatMap { (writes[$0] ?? [:]).values.flatMap(\.keys) }
        return SiteReceipt(
            site: id, records: inventory.entries(withIDs: Set(owners + writeIDs)),
            removals: receiptRemovals(of: site, id: id))
    }

    /// Changes whenever a site's receipt, its settings or the receipt key of one of `signers` does, and is cheaper to
    /// compute. Only the values of one index in one process are comparable.
    package func receiptVersion(ofSite id: String, signers: [String]) -> Int? {
        guard let site = site(id: id) else { return nil }
        var hasher = Hasher()
        for owner in receiptOwners(of: site, id: id) + signers {
            hasher.combine(owner)
            hasher.combine(changeCounts[owner])
        }
        hasher.combine(receiptRemovals(of: site, id: id))
        return hasher.finalize()
    }

    private func receiptOwners(of site: Inventory.Site, id: String) -> [String] {
        let members = allMembers(.site(id)).compactMap { $1.removed ? nil : $0 }
        return [id, "all"] + members.sorted() + site.settings.labels.map { "label:\($0)" }
    }

    private func receiptRemovals(of site: Inventory.Site, id: String) -> [Removal] {
        removals.removals(forSite: id, owners: Set(allSites(named: site.name).keys))
    }

    /// Returns the records with which the part of a receipt that `ReceiptReview` accepts changes this inventory.
    func change(merging receipt: SiteReceipt, now: Int64) -> Inventory {
        var change = isNameTaken(for: receipt) ? Inventory() : receipt.records
        replaceOlderWrites(in: &change)
        for (id, member) in unknownMembers(in: change) where wasRemoved(after: member.value) {
            change.members[id] = member.tombstone
        }
        // A node that an operator has readmitted gets its own enrollment back.
        for member in unknownMembers(in: change).values where member.value.token != nil {
            let readmitted = allMembers(.key(member.value.node.key)).filter { $1.value.isReadmitted }
            change.members.merge(readmitted.mapValues(\.tombstone)) { $1 }
        }
        if !change.sites.isEmpty, inventory.sites[receipt.site] == nil, let other = rival(of: receipt) {
            displace(other, by: receipt, in: &change, now: now)
        }
        for id in unknownMembers(in: change).keys {
            change.merge(setting(fields: [Self.returnedField: "receipt"], of: id, now: now))
        }
        if let scope = laterScope(for: receipt) {
            let merged = InventoryMerge(change, into: self).index
            let entry = merged.inventory[scopeOf: receipt.site] ?? Inventory.Entry(scope, now: now)
            var restriction = Inventory()
            restriction[scopeOf: receipt.site] = entry.updated(now: now) { $0 = scope }
            change.merge(merged.entries(saving: restriction, now: now))
        }
        var newer = change.newer(than: inventory)
        // Without its baseline, a record would count as an edit by release 0.4.0, and replace later writes.
        for id in Array(newer.sites.keys) + newer.members.keys {
            newer.baselines.orEmpty[id] = change.baselines?[id]
        }
        return newer
    }

    /// Whether the key of an enrollment has no access, and was removed later than it was enrolled.
    private func wasRemoved(after enrollment: Inventory.Member) -> Bool {
        let node = enrollment.node
        return member(key: node.key) == nil
            && allMembers(.key(node.key)).values.contains { $0.removed && $0.version > node.enrolled }
    }

    /// Gives a returning site the readmitted nodes of another site of its name, and the tokens that both have.
    private func displace(_ other: String, by receipt: SiteReceipt, in change: inout Inventory, now: Int64) {
        for hash in receipt.records.members.values.compactMap(\.value.token) {
            guard let token = inventory.tokens[hash], token.value.scope == .site(id: other) else { continue }
            change.tokens[hash] = token.updated(now: now) { $0.scope = .site(id: receipt.site) }
        }
        guard !members(.site(other)).isEmpty else { return }
        // The site was only created to readmit nodes.
        change.sites[other] = inventory.sites[other]?.tombstone
        let removedKeys = Set(receipt.removals.filter { $0.kind == .member }.map(\.subject))
        for (id, member) in allMembers(.site(other)) where !member.removed && change.members[id] == nil {
            guard !removedKeys.contains(member.value.node.key) else { continue }
            change.members[id] = member.updated(now: now) { $0.site = receipt.site }
            change.baselines.orEmpty[id] = inventory.baselines?[id]
        }
    }

    /// Returns the enrollments of a change that this inventory lacks.
    package func unknownMembers(in change: Inventory) -> Members {
        change.members.filter { !$1.removed && inventory.members[$0] == nil }
    }

    /// Returns the scope for a returning site if it displaces one of its name that an operator has restricted.
    private func laterScope(for receipt: SiteReceipt) -> SiteScope? {
        guard inventory.sites[receipt.site] == nil, !isNameTaken(for: receipt),
            let other = rival(of: receipt), let later = inventory[scopeOf: other],
            later.value.mode == .rollouts
        else { return nil }
        guard let own = receipt.records[scopeOf: receipt.site], own.value.mode == .rollouts else {
            return later.value
        }
        var scope = own.value
        if later.version >= own.version { scope.patterns.removeAll { !later.value.patterns.contains($0) } }
        return scope
    }

    /// Returns the ID of another current site with the name of the receipt's site.
    private func rival(of receipt: SiteReceipt) -> String? {
        guard let name = receipt.records.sites[receipt.site]?.value.name, let id = site(named: name)?.key,
            id != receipt.site, !receipt.removals.contains(where: { $0.kind == .site && $0.id == id })
        else { return nil }
        return id
    }

    /// An unknown site must not displace one that nodes have joined, because it may have been removed.
    func isNameTaken(for receipt: SiteReceipt) -> Bool {
        guard inventory.sites[receipt.site] == nil, let other = rival(of: receipt) else { return false }
        return members(.site(other)).contains { !$0.isReadmitted }
    }

    /// A receipt lacks the tombstones of replaced writes, so an older value would count as a concurrent one.
    func replaceOlderWrites(in change: inout Inventory) {
        for (id, write) in change.fields.orEmpty where inventory.fields?[id] == nil {
            var rivals = writes[write.value.owner]?[write.value.name] ?? [:]
            rivals[id] = write
            let winner = rivals.winner
            for (id, var older) in rivals where older != winner {
                older.value.text = nil
                change.fields.orEmpty[id] = older.tombstone
            }
        }
    }
}

extension Inventory.Member {
    /// Whether an operator has adopted the node with the login that it got before a restore.
    package var isReadmitted: Bool { token == nil && credential != nil }
}
