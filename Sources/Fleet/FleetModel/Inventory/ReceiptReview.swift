import NodeTrust

/// Divides a receipt into the records that take effect at once and the changes that wait for an operator
/// (Sources/Hosted/backup.md). Every backup of the head office can seal a receipt, so all other records are dropped.
package struct ReceiptReview: Sendable {
    /// The start of the names of the fields that are distributed settings.
    package static let settingPrefix = "config."

    /// The nodes and the site that the inventory lacks, and the restrictions of the site's scope.
    package private(set) var records = Inventory()
    /// Includes those that other nodes have returned, unless they are decided.
    package private(set) var changes: [ReturnedChange] = []
    /// Whether the receipt shows that the head office has lost something, or that a copy of it has made changes.
    package private(set) var hasNews = false
    /// The name of the returning node, and that of its site.
    package let source: String

    /// - Parameter key: the key of the node that has signed the request.
    package init(_ receipt: SiteReceipt, from key: String, in index: InventoryIndex, now: Int64) {
        let (id, claimed, known) = (receipt.site, receipt.records, index.inventory)
        let node = claimed.members.values.first { $0.value.node.key == key }?.value.node.name ?? key
        let site = known.sites[id] ?? claimed.sites[id]
        source = "\(node.prefix(63)) of \((site?.value.name ?? id).prefix(63))"

        var accepted = Self.enrollments(of: receipt, from: key, in: index)
        let removals = receipt.removals.filter { removal in
            let change = self.change { $0.removal = removal }
            return !index.isOutdated(change) && known.returned?[change.id]?.removed != true
        }
        let isNameTaken = index.isNameTaken(for: SiteReceipt(site: id, records: claimed, removals: removals))
        let isNewSite = known.sites[id] == nil
        if isNewSite, claimed.sites[id]?.removed == false {
            accepted.sites[id] = claimed.sites[id]
            accepted.baselines.orEmpty[id] = claimed.baselines?[id]
            // A wider scope and the patterns wait for approval, as fields.
            if known[scopeOf: id] == nil, var scope = claimed[scopeOf: id], scope.value.mode == .rollouts {
                scope.value.patterns = []
                accepted[scopeOf: id] = scope
            }
        }
        if let authority = claimed.authorities?[id], !authority.removed, !isNameTaken {
            if known.authorities?[id] == nil,
                index.allMembers(.site(id)).values.allSatisfy(\.value.hasNoProfile)
            {
                accepted.authorities = [id: authority]
            } else {
                hold(change { $0.authority = .init(site: id, record: authority) }, in: index)
            }
        }

        var immediate: [ReturnedChange.Setting] = []
        for (writeID, write) in claimed.fields.orEmpty where !write.removed && known.fields?[writeID] == nil {
            let (owner, name) = (write.value.owner, write.value.name)
            let isOwn = owner == id && !isNameTaken
            let isOfAuthority = name.hasPrefix(SiteAuthority.prefix)
            if name.hasPrefix(Self.settingPrefix) {
                guard isOwn || owner == "all" || owner.hasPrefix("label:") else { continue }
            } else if InventoryIndex.revokesClient(write.value) {
                // The site's nodes already enforce it, and it only takes access away.
                guard isOwn, index.field(name, of: owner) == nil else { continue }
                immediate.append(ReturnedChange.Setting(id: writeID, write: write))
                hasNews = true
                continue
            } else {
                let isOfSite = name.hasPrefix(Inventory.Site.prefix) || name.hasPrefix(SiteScope.prefix)
                guard isOwn, isOfSite || isOfAuthority else { continue }
                if isOfAuthority
                    ? accepted.authorities != nil : isNewSite && !name.hasPrefix(SiteScope.prefix)
                {
                    accepted.fields.orEmpty[writeID] = write
                    continue
                }
                if isOfAuthority, known.authorities?[id] == nil { continue }
            }
            let setting = ReturnedChange.Setting(id: writeID, write: write)
            let returned = change { $0.setting = setting }
            guard !index.isOutdated(returned) else { continue }
            if index.value(of: write.value) == write.value.text {
                // This keeps an older value in another receipt from counting as a change.
                immediate.append(setting)
            } else if write.value.narrowsScope {
                immediate.append(setting)
                hasNews = true
            } else {
                hold(returned, in: index)
            }
        }

        records = index.change(
            merging: SiteReceipt(site: id, records: accepted, removals: removals), now: now)
        let hasNewLogin = records.fields.orEmpty.values.contains {
            !$0.removed && $0.value.name == "node.credential"
        }
        if known.sites[id]?.removed != true, hasNewLogin || !index.unknownMembers(in: records).isEmpty {
            hasNews = true
        }
        records.merge(index.applying(settings: immediate))
        hold(removals, of: receipt, in: index)
    }

    private func change(_ fill: (inout ReturnedChange) -> Void) -> ReturnedChange {
        var change = ReturnedChange(from: source)
        fill(&change)
        return change
    }

    private mutating func hold(_ change: ReturnedChange, in index: InventoryIndex) {
        let known = index.inventory.returned?[change.id]
        guard !index.isOutdated(change), known?.removed != true else { return }
        changes.append(change)
        if known == nil, index.isEffective(change) { hasNews = true }
    }

    private mutating func hold(_ removals: [Removal], of receipt: SiteReceipt, in index: InventoryIndex) {
        // The decision about a site covers its nodes and tokens.
        let sites = Set(receipt.removals.filter { $0.kind == .site }.map(\.id))
        for removal in removals where removal.kind == .site || !sites.contains(removal.owner) {
            if removal.kind == .token, index.inventory.tokens[removal.id] == nil {
                // Nobody loses access, and the placeholder keeps a playbook from supplying the secret again.
                let token = Inventory.Token(scope: .site(id: removal.owner), expires: 0, singleUse: false)
                records.tokens[removal.id] = Inventory.Entry(token, now: 0).tombstone
            } else {
                hold(change { $0.removal = removal }, in: index)
            }
        }
    }

    /// Returns the records of the returning node, and of the site's nodes that have no login of their own. A receipt
    /// must not replace the login of another node.
    private static func enrollments(of receipt: SiteReceipt, from key: String, in index: InventoryIndex)
        -> Inventory
    {
        let (claimed, known) = (receipt.records, index.inventory)
        var records = Inventory()
        records.members = claimed.members.filter { id, entry in
            let member = entry.value
            guard !entry.removed, member.site == receipt.site, known.sites[id] == nil else { return false }
            // A backup has the hashes of the logins, with which it could move their nodes to a site of its own.
            let written = claimed.fields.orEmpty.values.map(\.value).filter {
                $0.owner == id && $0.name == "node.credential"
            }
            let logins = ([member.credential] + written.map(\.text)).compactMap { $0 }
            let holders = logins.flatMap { index.allMembers(.credential($0)).values }
            guard holders.allSatisfy({ $0.removed || $0.value.node.key == member.node.key }) else {
                return false
            }
            if let old = known.members[id] {
                return !old.removed && old.value.site == member.site && old.value.node.key == key
                    && member.node.key == key
            }
            return member.node.key == key
                || index.allMembers(.key(member.node.key)).values.allSatisfy {
                    $0.removed || $0.value.isReadmitted
                }
        }
        for id in records.members.keys {
            records.baselines.orEmpty[id] = claimed.baselines?[id]
            if known.networks?[id] == nil { records.networks.orEmpty[id] = claimed.networks?[id] }
        }
        let members = records.members
        records.fields.orEmpty = claimed.fields.orEmpty.filter { id, write in
            let field = write.value
            if let old = known.fields?[id], old.value.owner != field.owner { return false }
            return members[field.owner] != nil && field.name.hasPrefix(Inventory.Member.prefix)
        }
        return records
    }
}

extension Inventory.Field {
    fileprivate var narrowsScope: Bool {
        name == "scope.mode"
            ? text == SiteScope.Mode.rollouts.rawValue : name.hasPrefix("scope.allow.") && text == nil
    }
}

extension Inventory.Member {
    /// Whether the node has never received a profile, and with it a CA, from this inventory.
    fileprivate var hasNoProfile: Bool { token == nil }
}
