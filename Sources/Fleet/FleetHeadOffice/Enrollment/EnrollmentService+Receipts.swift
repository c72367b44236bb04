import FleetModel
import Gossip
import Support

/// Issues receipts, and merges those that nodes return (docs/reference/backup.md).
extension EnrollmentService {
    /// Returns a site's sealed receipt for its profile.
    func receipt(ofSite id: String, in index: InventoryIndex) -> String? {
        guard let key = office.nodeKey, let receipt = index.receipt(ofSite: id) else { return nil }
        let own = ReceiptKey(of: key, epoch: office.revocationNumber())
        let keys = Set(office.signers().map(\.description)).sorted().compactMap {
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
        let isRestored = store.refusals.nodes.value.isRecentlyRestored(now: RefusalStore.now)
        let receipt = (try? SealedReceipt(parsing: request.receipt))?
            .opened(by: key, minimumEpoch: isRestored ? 0 : office.revocationNumber())
        return receipt?.hasNode(key: "\(request.node)") == true ? receipt : nil
    }

    /// Merges a receipt, and returns descriptions of the changes for the audit log.
    func merge(_ receipt: SiteReceipt) async throws -> [String] {
        let revokedBefore = store.directory.revokedKeys
        let change = store.read { $0.change(merging: receipt, now: Self.now) }
        guard !change.isEmpty else { return [] }
        let unknown = store.read { $0.unknownMembers(in: change) }
        try await store.merge(change.encoded)
        let after = store.read { $0 }
        let returned = unknown.filter { after.member(key: $1.value.node.key)?.key == $0 }.map(\.value.value)
        store.refusals.noteReturn(
            of: returned.map { "\($0.node.name) of \(after.site(id: $0.site)?.name ?? $0.site)" })
        let revoked = after.directory.revokedKeys.subtracting(revokedBefore)
        return ["merged \(pluralize(change.count, "record"))"]
            + returned.map { "returned \($0.node.key)" }.sorted()
            + revoked.sorted().map { "revoked \($0)" }
    }

    /// Returns the refused node that an operator adopts by its key.
    func refusedNode(adoptedBy change: SiteChange, in index: InventoryIndex) -> RefusedNodes.Entry? {
        guard change.action == .adopt, let key = change.node else { return nil }
        return store.refusals.current(in: index).entries[key]
    }
}

extension Inventory {
    /// Lets an adopted node keep the login with which it was refused.
    mutating func readmit(_ node: RefusedNodes.Entry) {
        for (id, member) in members where member.value.node.key == node.key && !member.removed {
            members[id]?.value.credential = node.credential
            members[id]?.value.node.name = node.signed.report.name
        }
    }
}
