import Gossip
import Support

/// The latest report of each node. Times are milliseconds since 1970 and are passed in.
package struct FleetTable: Sendable {
    /// A cluster member. Without an inventory, it is expected to report.
    package struct Member: Sendable {
        let node: NodeID
        let name: String
        let site: String

        package init(_ node: NodeID, name: String, site: String) {
            (self.node, self.name, self.site) = (node, name, site)
        }
    }

    /// The client nodes of this node, which signs rollouts.
    package struct OwnClientNodes: Sendable {
        let site: String
        let source: SiteClientNodes.Source

        package init(site: String, source: SiteClientNodes.Source) {
            self.site = site
            self.source = source
        }

        package var hasRunners: Bool { source.nodes.contains { !$0.runners.isEmpty } }
    }

    package enum Outcome: Sendable { case recorded, replayed, full }

    /// The number of reports from which on only enrolled keys are added.
    package static let nodeLimit = 16_384

    package private(set) var rows: [NodeID: FleetRow] = [:]
    /// The number of nodes, counting each clone and each former site name of a key.
    package private(set) var reportCount = 0
    /// Counts the changes of the reports.
    package private(set) var revision = 0
    /// The client nodes that the latest reports vouch for.
    package var clientLists = ReceivedClientLists()
    /// By the site that their latest report names.
    private var nodesBySite: [String: Set<NodeID>] = [:]
    private var clonedKeys: Set<NodeID> = []
    private var oldRelays: Set<NodeID> = []

    package init() {}

    /// Whether a regional parent of release 0.3 reports.
    package var hasOldRelay: Bool { !oldRelays.isEmpty }

    /// Makes every change of `rows`, so that no report needs a pass over the table.
    private mutating func set(_ row: FleetRow?, for node: NodeID) {
        reportCount += (row?.reportCount ?? 0) - (rows[node]?.reportCount ?? 0)
        let (former, site) = (rows[node]?.signed.report.site.name, row?.signed.report.site.name)
        if let former, former != site {
            nodesBySite[former]?.remove(node)
            if nodesBySite[former]?.isEmpty == true { nodesBySite[former] = nil }
        }
        if let site { nodesBySite[site, default: []].insert(node) }
        rows[node] = row
        clientLists.expect(row?.signed.report.clientNodes, from: node)
        revision += 1
        if row?.isCloned == true { clonedKeys.insert(node) } else { clonedKeys.remove(node) }
        if row?.isOldRelay == true { oldRelays.insert(node) } else { oldRelays.remove(node) }
    }

    /// - Parameter isEnrolled: whether the inventory has the key, for which there is always room.
    package mutating func record(_ signed: SignedReport, isEnrolled: Bool = false, now: Int64) -> Outcome {
        let hasRoom = isEnrolled || reportCount < Self.nodeLimit
        if var row = rows[signed.node] {
            guard row.signed.report.sequence < signed.report.sequence else { return .replayed }
            guard hasRoom || row.reports.contains(where: { $0.report.site.name == signed.report.site.name })
            else { return .full }
            row.record(signed, now: now)
            set(row, for: signed.node)
            return .recorded
        }
        guard hasRoom else { return .full }
        for node in clonedKeys where signed.report.origin?.machine != nil {
            var row = rows[node]
            row?.dropClone(rekeyedAs: signed.report)
            set(row, for: node)
        }
        set(FleetRow([ReceivedReport(signed: signed, received: now, since: now)]), for: signed.node)
        return .recorded
    }

    /// Returns the latest report of each node that claims one of these sites.
    package func reports(ofSites isIncluded: (String) -> Bool) -> [SignedReport] {
        nodesBySite.keys.filter(isIncluded).flatMap { nodesBySite[$0] ?? [] }.compactMap { rows[$0]?.signed }
    }

    package func hasReports(ofSite name: String) -> Bool { nodesBySite[name]?.isEmpty == false }

    /// Records that a node's latest report still holds.
    package mutating func markSeen(_ node: NodeID, at time: Int64) { rows[node]?.markSeen(at: time) }

    /// Removes the nodes of a site, or a node by its name or key, and returns how many there were.
    package mutating func forget(_ name: String) -> Int {
        let before = reportCount
        for (node, row) in rows {
            // A site that was renamed can leave its former name as the name of its node.
            let isSite = row.reports.contains { $0.report.site.name == name }
            let rest = row.reports.filter {
                (isSite ? $0.report.site.name : $0.report.name) != name && "\(node)" != name
            }
            set(FleetRow(rest), for: node)
        }
        return before - reportCount
    }

    /// Returns the rows of the keys that the inventory does not refuse.
    package func acceptedRows(of inventory: SiteDirectory) -> [FleetRow] {
        rows.values.filter {
            inventory.refusal(of: "\($0.signed.node)", claiming: $0.signed.report.site.name) == nil
        }
    }

    /// Adds the rows of another head office node, except for those of keys that the inventory refuses.
    package mutating func merge(_ other: FleetTable, of inventory: SiteDirectory) {
        for row in other.acceptedRows(of: inventory) {
            var merged = rows[row.signed.node] ?? row
            merged.merge(row)
            set(merged, for: row.signed.node)
        }
    }

    package mutating func remove(_ node: NodeID) { set(nil, for: node) }

    /// Returns the reports of revoked keys. That of a cluster member stays until its site has another node, because
    /// nothing else records that the site exists.
    package func obsoleteReports(inventory: SiteDirectory, revokedMembers: Set<NodeID>) -> [SignedReport] {
        let reports = rows.values.map(\.signed)
        let served = Set(reports.filter { !revokedMembers.contains($0.node) }.map(\.report.site.name))
        return reports.filter {
            let key = "\($0.node)"
            guard inventory.site(ofNode: key) == nil else { return false }
            return inventory.revokedKeys.contains(key)
                || revokedMembers.contains($0.node) && served.contains($0.report.site.name)
        }
    }

    package func status(
        of rollouts: [Rollout], expecting members: [Member], inventory: SiteDirectory = SiteDirectory(),
        refused: RefusedNodes.Listing = RefusedNodes.Listing(), own: OwnClientNodes? = nil, now: Int64
    ) -> FleetStatus {
        let rollouts = rollouts.filter { !$0.removed }.sorted { $0.name < $1.name }
        let sites = sites(expecting: members, inventory: inventory, own: own, now: now)
        var status = FleetStatus()
        status.sites = sites.keys.sorted().compactMap { sites[$0]?.status(of: rollouts) }
        status.add(refused, to: rollouts)
        status.rollouts = rollouts.map { rollout in
            let all = status.sites.compactMap { $0.rollouts[rollout.name] }
            var summary = FleetStatus.Summary(
                name: rollout.name, revision: rollout.revision, created: rollout.created,
                restores: rollout.restores, delivery: rollout.delivery, promoted: rollout.promoted,
                images: rollout.content.images.map(\.text),
                modules: rollout.content.files.count { $0.name.hasSuffix(".zip") }, sites: all.count,
                states: Dictionary(all.map { ($0.state.rawValue, 1) }, uniquingKeysWith: +))
            for site in status.sites {
                let progress = site.rollouts[rollout.name]
                guard let wan = progress?.wanBytes, let plain = progress?.plainBytes else { continue }
                if site.usage?.isPartial == true { summary.wanIsPartial = true }
                summary.wanBytes = (summary.wanBytes ?? 0) + wan
                summary.plainBytes = (summary.plainBytes ?? 0) + plain
            }
            return summary
        }
        return status
    }

    /// Returns the client nodes of a site, sorted by name.
    package func clientNodes(ofSite name: String, inventory: SiteDirectory, now: Int64) -> [VouchedClientNode]
    {
        sites(expecting: [], inventory: inventory, own: nil, now: now)[name]?.clientNodes.nodes ?? []
    }

    /// Returns nil if there is no such site.
    package func machines(
        ofSite name: String, for rollouts: [Rollout], expecting members: [Member], inventory: SiteDirectory,
        own: OwnClientNodes?, now: Int64
    ) -> MachineList? {
        let site = sites(expecting: members, inventory: inventory, own: own, now: now)[name]
        return site?.machines(for: rollouts.filter { !$0.removed })
    }

    private func sites(
        expecting members: [Member], inventory: SiteDirectory, own: OwnClientNodes?, now: Int64
    )
        -> [String: SiteReports]
    {
        func empty(_ name: String) -> SiteReports { SiteReports(name, inventory: inventory, now: now) }
        var sites = inventory.sites.mapValues { empty($0.name) }
        for (node, row) in rows {
            let key = "\(node)"
            let names = inventory.site(ofNode: key).map { [$0.name] } ?? row.reports.map(\.report.site.name)
            for name in Set(names) where inventory.refusal(of: key, claiming: name) == nil {
                sites[name, default: empty(name)].add(row, key: key, clients: clientLists[node])
            }
        }
        for record in inventory.sites.values {
            for node in record.nodes { sites[record.name]?.expect(key: node.key, name: node.name) }
        }
        for member in members where !inventory.exists && rows[member.node] == nil {
            sites[member.site, default: empty(member.site)].expect(key: "\(member.node)", name: member.name)
        }
        if let own { sites[own.site, default: empty(own.site)].add(own: own.source) }
        return sites
    }
}

extension FleetTable {
    private static let magic = Array("edgenode-fleet-v2\n".utf8)

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(Self.magic)
        for entry in rows.values.flatMap(\.reports) {
            writer.writeNumber(UInt64(clamping: entry.received))
            writer.writeBlock(entry.signed.bytes)
            writer.writeNumber(UInt64(clamping: entry.since))
            writer.writeNumber(UInt64(clamping: entry.confirmed) << 1 | (entry.isClone ? 1 : 0))
        }
        return writer.bytes
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        let isVersion1 = bytes.starts(with: "edgenode-fleet-v1\n".utf8)
        guard isVersion1 || bytes.starts(with: Self.magic) else { throw .malformed("not a table of reports") }
        var reader = WireReader(bytes.dropFirst(Self.magic.count))
        while !reader.isAtEnd {
            let received = Int64(try reader.readNumber(limit: 1 << 53))
            let signed = try SignedReport(parsing: Array(try reader.readBlock(limit: 1 << 16)))
            let since = isVersion1 ? 0 : Int64(try reader.readNumber(limit: 1 << 53))
            var entry = ReceivedReport(signed: signed, received: received, since: since)
            let flags = isVersion1 ? 0 : try reader.readNumber(limit: 1 << 54)
            entry.isClone = flags & 1 != 0
            entry.confirmed = Int64(flags >> 1)
            set(FleetRow((rows[signed.node]?.reports ?? []) + [entry]), for: signed.node)
        }
    }
}
