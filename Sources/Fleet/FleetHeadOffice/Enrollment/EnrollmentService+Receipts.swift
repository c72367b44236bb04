import FleetModel
import FleetProblems
import Gossip
import NodeTrust
import Problems
import Support

/// Issues receipts, and merges those that nodes return (docs/fleet/backup.md).
extension EnrollmentService {
    /// The first start after a recent restore, in seconds since 1970.
    var restoreTime: Int64? {
        let nodes = store.refusals.nodes.value
        return nodes.isRecentlyRestored(now: RefusalStore.now) ? nodes.saved.started.map { $0 / 1000 } : nil
    }

    /// Returns a site's sealed receipt for its profile.
    func receipt(for profile: SiteProfile, in index: InventoryIndex) -> String? {
        guard let key = office.nodeKey, let receipt = index.receipt(ofSite: profile.site.id) else {
            return nil
        }
        let own = ReceiptKey(of: key, epoch: office.revocationNumber())
        let keys = profile.signers.compactMap {
            $0 == "\(key.id)" ? own : index.inventory.receiptKeys?[$0]?.value
        }
        return Base64URL.encode(SealedReceipt(receipt, keys: keys).encoded)
    }

    /// Lets the other head office nodes seal receipts that a backup of this node can open.
    func publishReceiptKey() async {
        guard let key = office.nodeKey, office.signers().contains(where: { $0 != key.id }) else { return }
        let id = "\(key.id)"
        let own = ReceiptKey(of: key, epoch: office.revocationNumber())
        guard store.read({ $0.inventory.receiptKeys?[id]?.value != own }) else { return }
        // If the disk is full, the next profile tries again.
        _ = try? await store.update { index in
            var change = Inventory()
            let entry = index.inventory.receiptKeys?[id] ?? Inventory.Entry(own, now: Self.now)
            change.receiptKeys = [id: entry.updated(now: Self.now) { $0 = own }]
            return change
        }
    }

    /// Returns nil unless this head office has issued the receipt to the node that returns it.
    func open(_ request: ReceiptRequest) -> SiteReceipt? {
        guard let key = office.nodeKey else { return nil }
        // The lost nodes of a head office are revoked after a restore, when some sites have not returned yet.
        let epoch = store.refusals.nodes.value.restoredEpoch(now: RefusalStore.now)
        let receipt = (try? SealedReceipt(parsing: request.receipt))?
            .opened(by: key, minimumEpoch: epoch ?? office.revocationNumber())
        return receipt?.hasNode(key: "\(request.node)") == true ? receipt : nil
    }

    /// Saves the records and the changes of a receipt, and returns descriptions of them for the audit log.
    func merge(_ review: ReceiptReview) async throws -> [String] {
        let (change, before) = (review.records, store.read { $0 })
        let held = try before.holding(review.changes, now: Self.now)
        guard !change.isEmpty || !held.isEmpty else { return [] }
        let unknown = before.unknownMembers(in: change)
        let removed = change.members.filter { $1.removed && before.inventory.members[$0] == nil }
        try await store.merge { _ in
            var records = change
            records.merge(held)
            return records
        }
        if !removed.isEmpty {
            let names = removed.values.map(\.value.node.name).sorted().joined(separator: ", ")
            logger.problems.record(Problem(.receiptListsRemovedNodes, ["nodes": names]))
        }
        let after = store.read { $0 }
        let returned = unknown.filter { after.member(key: $1.value.node.key)?.key == $0 }.map(\.value.value)
        store.refusals.noteReturn(
            of: returned.map { "\($0.node.name) of \(after.site(id: $0.site)?.name ?? $0.site)" })
        let suspended = after.directory.suspendedKeys.subtracting(before.directory.suspendedKeys)
        let counts = [
            "merged \(pluralize(change.count, "record"))", "held \(pluralize(held.count, "change"))",
        ]
        return counts + returned.map { "returned \($0.node.key)" }.sorted()
            + suspended.sorted().map { "suspended \($0)" }
    }

    /// Returns the undecided settings that a node keeps, and the receipt that has them.
    func retained(byNode key: String, in index: InventoryIndex) -> (
        settings: RetainedSettings, receipt: String
    )? {
        guard let kept = store.recovery.keptReceipt(ofNode: key) else { return nil }
        return RetainedSettings(kept.changes, in: index).map { ($0, kept.text) }
    }

    /// Returns the refused node that an operator adopts by its key.
    func refusedNode(adoptedBy change: SiteChange, in index: InventoryIndex) -> RefusedNodes.Entry? {
        guard change.action == .adopt, let key = change.node else { return nil }
        return store.refusals.current(in: index).entries[key]
    }
}

extension Inventory {
    /// Adds writes for the values that a change repeats for a site from before a restore.
    mutating func rewriteFields(of change: SiteChange, in index: InventoryIndex, restored: Int64, now: Int64)
    {
        guard [.add, .set, .adopt].contains(change.action), let (id, site) = index.site(named: change.name),
            site.value.created < restored
        else { return }
        merge(index.rewriting(fields: change.fieldNames, of: id, saving: self, restored: restored, now: now))
    }

    /// Lets an adopted node keep the login with which it was refused.
    mutating func readmit(_ node: RefusedNodes.Entry) {
        for (id, member) in members where member.value.node.key == node.key && !member.removed {
            members[id]?.value.credential = node.credential
            members[id]?.value.node.name = node.signed.report.name
        }
    }
}
