import Access
import FleetModel
import Glibc
import Gossip
import Logging
import NodeTrust
import Support
import Synchronization

/// Enrolls sites and gives them their profiles, under one version of the head office's configuration.
package final class EnrollmentService: Sendable {
    /// How sites reach and verify this node.
    package struct Address: Sendable {
        /// Nil without TLS.
        let url: String?
        let fingerprint: Digest?

        package init(url: String?, fingerprint: Digest?) { (self.url, self.fingerprint) = (url, fingerprint) }
    }

    package struct HeadOffice: Sendable {
        /// Blocks.
        let address: @Sendable () -> Address
        package var signers: @Sendable () -> [NodeID] = { [] }
        /// The key that opens receipts and signs for client nodes. Without it, profiles have no receipt and no voucher.
        package var nodeKey: NodeKey?
        /// The number of the cluster's revocation list.
        package var revocationNumber: @Sendable () -> UInt64 = { 0 }
        package var registryHosts: [String] = []
        package var hostedContent: [String] = []
        /// The value of `fleet.unrestricted_settings`.
        package var hasUnrestrictedSettings = false
        /// The mode of the sites that have none, and the patterns of all sites.
        package var defaultScope = SiteScope()
        /// Returns why a pattern matches nothing at this head office.
        package var patternComplaint: @Sendable (ContentPattern) -> String? = { _ in nil }

        package init(address: @escaping @Sendable () -> Address) { self.address = address }
    }

    /// Returns the latest report of each node that counts and whose site name passes the test.
    package typealias Reports = @Sendable ((String) -> Bool) -> [SignedReport]

    /// Returns the reports that claim a site and do not count.
    package typealias Candidates = @Sendable (_ site: String) -> [SignedReport]

    let store: InventoryStore
    let office: HeadOffice
    let logger: Logger
    let replicator = Watched<(any InventoryReplicator)?>(nil)
    private let hashes = ProfileHashCache()
    private let lastAddress = Mutex<(value: Address, expires: ContinuousClock.Instant)?>(nil)

    package init(_ store: InventoryStore, office: HeadOffice, logger: Logger) {
        (self.store, self.office, self.logger) = (store, office, logger)
    }

    /// Replicates changes to the other head office nodes, and adds those to the parents in each profile.
    func connect(_ replicator: any InventoryReplicator) { self.replicator.update { $0 = replicator } }

    /// The names in a profile that come from this node's configuration.
    package var hostedNames: [String] { office.registryHosts + office.hostedContent }

    package func ownURL() async throws -> String? { try await address().url }

    static var now: Int64 { Int64(time(nil)) }

    /// Changes whenever a profile may have, under one version of the configuration.
    var profileVersion: Int {
        var hasher = Hasher()
        hasher.combine(store.generation)
        hasher.combine(store.recovery.generation)
        hasher.combine(Set(replicator.value?.peerURLs ?? []))
        hasher.combine(Set(office.signers()))
        hasher.combine(office.revocationNumber())
        return hasher.finalize()
    }

    /// Records the address of a node that has joined, and returns the hash of its profile.
    package func checkIn(_ node: NodeID, report: NodeReport, address: String?) async -> [UInt8]? {
        let key = "\(node)"
        guard let member = store.read({ $0.member(key: key) })?.value.value, member.token != nil else {
            return nil
        }
        do {
            if let address, address != member.node.address, SiteRecord.Node.isAddress(address) {
                try await store.update { index in
                    var change = Inventory()
                    if let (id, entry) = index.member(key: key) {
                        change.members[id] = entry.updated(now: Self.now) { $0.node.address = address }
                    }
                    return change
                }
            }
        } catch {
            logger.error("failed to save the address of \(member.node.name): \(error)")
        }
        guard let (base, index) = try? await baseProfile(ofNode: key) else { return nil }
        guard report.sections != nil else { return base.baseHash }
        // Such a profile is not that of the site's other nodes, and its receipt is already sealed.
        if retained(byNode: key, in: index) != nil { return completing(base, ofNode: key, from: index).hash }
        let version = ProfileHashCache.Version(
            base: base, receipt: index.receiptVersion(ofSite: base.site.id, signers: base.signers),
            epoch: office.revocationNumber())
        return hashes.hash(of: version) { completing(base, ofNode: nil, from: index).hash }
    }

    func profile(ofNode key: String) async throws -> SiteProfile {
        let (base, index) = try await baseProfile(ofNode: key)
        var profile = completing(base, ofNode: key, from: index)
        profile.removedNodes = index.removedNodes(of: base.site)
        profile.clientRevocations = index.clientRevocations(ofSite: base.site.id)
        profile.formerKeys = index.formerKeys(of: base.site).map(WireText.init)
        if let signer = office.nodeKey, let node = try? NodeID(parsing: key) {
            let tag = ClientTag(siteID: base.site.id)
            profile.voucher = WireText(Voucher(for: MemberKey(node), by: ClientSigner(signer, for: tag)))
        }
        return profile
    }

    /// - Parameter key: nil for the profile that all nodes of the site get.
    private func completing(_ base: SiteProfile, ofNode key: String?, from index: InventoryIndex)
        -> SiteProfile
    {
        let own = key.flatMap { retained(byNode: $0, in: index) }
        var profile = base
        profile.additions = SiteProfile.Additions()
        profile.additions?.settings = SettingsScope.of(site: base.site.id, labels: base.site.labels).layers {
            scope in
            let values = index.settings(of: scope)
            return own?.settings.applied(to: values, of: scope.owner, prefix: SettingsScope.fieldPrefix)
                ?? values
        }
        profile.additions?.receipt = own?.receipt ?? receipt(for: base, in: index)
        return profile
    }

    /// Returns a profile without `additions`, and the inventory that it is from.
    /// - Parameter isApproved: whether to leave out the undecided settings that the node keeps.
    func baseProfile(ofNode key: String, isApproved: Bool = false) async throws -> (
        SiteProfile, InventoryIndex
    ) {
        let url = try await address().url
        await publishReceiptKey()
        return try store.read { index in
            // The node's CA derives from a secret that the inventory has lost, so another one would cut off its clients.
            guard index.member(key: key)?.value.value.isReadmitted != true else {
                throw JoinRefusal.site(
                    "this node was adopted after a restore and keeps its profile; for a new one, join with a new token"
                )
            }
            guard let id = index.member(key: key)?.value.value.site, var site = index.site(id: id),
                var record = index.record(id: id)
            else { throw JoinRefusal.site("this node was removed from its site") }
            guard !index.isSuspended(node: key) else {
                throw JoinRefusal.site(SiteDirectory.suspensionReason)
            }
            record.nodes.removeAll { index.isSuspended(node: $0.key) }
            record.hideRemoteAddresses(ofReturned: index.hasReturned(node:))
            var authority = index.authority(ofSite: id)
            if !isApproved, let own = retained(byNode: key, in: index)?.settings {
                site = own.applied(to: site, id: id)
                authority = own.applied(to: authority, ofSite: id)
                record.labels = site.settings.labels
                record.timeZone = site.settings.timeZone
                record.certificateNames = site.settings.certificateNames
            }
            // Sorted, so that every head office node computes the same profile.
            let parents =
                site.settings.parent.map { [$0] }
                ?? url.map { Set([$0] + (replicator.value?.peerURLs ?? [])).sorted() }
            guard let parents else {
                throw CommandFailure(
                    .unavailable, "the head office has no TLS certificate; run edgenode tls init there")
            }
            var profile = SiteProfile(
                site: record, secret: site.secret, parents: parents,
                signers: Set(office.signers().map(\.description)).sorted())
            (profile.registryHosts, profile.hostedContent) = (office.registryHosts, office.hostedContent)
            profile.ca = authority?.kind
            profile.certificateVersion = SiteIssuer(authority, profile: profile)?.version
            return (profile, index)
        }
    }

    func join(_ request: JoinRequest, reports: Reports) async throws -> SiteProfile {
        try await store.update { index in
            var change = try index.join(request, now: Self.now, newSite: InventoryEdit.randomSite()) { name in
                !unenrolled(reports { $0 == name }, in: index).isEmpty
            }
            change.authorities = index.firstAuthority(for: request, joining: change, now: Self.now)
            return change
        }
        // The profile lists the other nodes, which must accept the login.
        await replicator.value?.pushBriefly()
        return try await profile(ofNode: request.key)
    }

    /// Lists one site and its tokens, or everything.
    func list(site name: String?) throws -> SiteListing {
        try store.checkReadable()
        return try store.read { index in
            let id = try name.map { try index.existingSite($0).key }
            var listing = SiteListing()
            listing.list(
                sites: id.map { [$0] } ?? Array(index.inventory.sites.keys),
                tokens: Array((id.map(index.tokens) ?? index.inventory.tokens).keys), in: index, now: Self.now
            )
            listing.addClientTokens(ofSites: id.map { [$0] }, in: index, now: Self.now)
            if name != nil { listing.addPins(from: index) }
            return listing.applying(office.defaultScope)
        }
    }

    func apply(_ change: SiteChange, reports: Reports, candidates: Candidates) async throws -> SiteListing {
        try await StateFile.onThread { try change.checkTimeZone() }
        try change.checkPatterns(office.patternComplaint)
        let (address, pattern, now) = (try await address(), TextPattern(change.name), Self.now)
        var (records, reply) = (Inventory(), SiteListing())
        let commit = try await self.change { index in
            let matching = reports { change.action == .adopt ? pattern.matches($0) : $0 == change.name }
            let refused = refusedNode(adoptedBy: change, in: index)
            let edit = try InventoryEdit(
                change, of: index, reports: unenrolled(matching, in: index),
                candidates: candidates(change.name) + (refused.map { [$0.signed] } ?? []), address: address,
                now: now)
            (records, reply) = (edit.records, edit.reply)
            if let refused { records.readmit(refused) }
            try records.addScopes(of: change, to: index, now: now)
            records.merge(try index.settingsChange(after: records, now: now))
            if let restored = restoreTime {
                records.rewriteFields(of: change, in: index, restored: restored, now: now)
            }
            return records
        }
        store.read {
            reply.list(sites: Array(records.sites.keys), tokens: Array(records.tokens.keys), in: $0, now: now)
            reply.addPins(from: $0)
        }
        reply.changed = commit.changed
        reply.notReplicatedTo = commit.notReplicatedTo
        reply.notes =
            [.remove, .replace, .revoke].contains(change.action) ? commit.removalNotes : commit.notes
        return reply.applying(office.defaultScope)
    }

    /// Leaves out the head office's own nodes, and keys that are or were in the inventory.
    private func unenrolled(_ reports: [SignedReport], in index: InventoryIndex) -> [SignedReport] {
        let signers = office.signers()
        return reports.filter { !signers.contains($0.node) && index.allMembers(.key("\($0.node)")).isEmpty }
    }

    /// Every report needs the address, so the certificate files are read at most every five seconds.
    private func address() async throws -> Address {
        if let last = lastAddress.withLock({ $0 }), last.expires > .now { return last.value }
        let address = try await StateFile.onThread(office.address)
        lastAddress.withLock { $0 = (address, .now + .seconds(5)) }
        return address
    }
}
