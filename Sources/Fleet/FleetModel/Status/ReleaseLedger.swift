import Support

/// The records that a head office keeps for its sites, so that they outlast the sites' nodes. It decides nothing: it
/// merges what the nodes report, and tells each node what that node has missed.
package struct ReleaseLedger: Sendable, Equatable {
    private static let magic = Array("edgenode-site-releases-v1\n".utf8)
    private static let keyLimit = 255

    /// By a key that only the nodes of one site can claim, and then by the rollout's name.
    private var sites: [String: [String: ReleaseRecord]] = [:]

    package init() {}

    package func records(ofSite key: String) -> [String: ReleaseRecord] { sites[key] ?? [:] }

    /// Merges the records of a report, and forgets those of the rollouts that no longer target the site.
    /// - Parameters:
    ///   - lists: the newest list of each rollout that this node has signed.
    ///   - canRestore: whether a node could still follow a record of that list's rollout. If not, it is forgotten too.
    package mutating func add(
        _ report: NodeReport, ofSite key: String, lists: [Rollout],
        canRestore: (ReleaseRecord, Rollout) -> Bool
    ) {
        guard sites[key] != nil || sites.count < FleetTable.nodeLimit else { return }
        var records: [String: ReleaseRecord] = [:]
        for list in lists where list.targets(report.site) {
            let known = sites[key]?[list.name].flatMap { canRestore($0, list) ? $0 : nil }
            let reported = report.rollouts[list.name]?.record.flatMap { $0.isCovered(by: list) ? $0 : nil }
            let merged = reported.map { known?.merging($0) ?? $0 } ?? known
            records[list.name] = merged.flatMap { $0 == known || canRestore($0, list) ? $0 : nil }
        }
        sites[key] = records.isEmpty ? nil : records
    }

    /// Returns the site's records that are later than the report's.
    package func news(for report: NodeReport, ofSite key: String) -> [String: ReleaseRecord] {
        records(ofSite: key).filter { name, record in
            let entry = report.rollouts[name]
            // Release 0.6.0 reports no record.
            guard let own = entry?.record else { return entry?.progress.activeRevision != record.revision }
            let later = own.merging(record)
            return (later.active, later.order) != (own.active, own.order) || later.rollback != own.rollback
        }
    }

    /// Adds the records of another head office node.
    package mutating func merge(_ other: ReleaseLedger) {
        sites.merge(other.sites) { $0.merging($1) { $0.merging($1) } }
    }

    package mutating func removeSites(where isGone: (String) -> Bool) {
        sites = sites.filter { !isGone($0.key) }
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(Self.magic)
        for (key, records) in sites.sorted(by: { $0.key < $1.key }) {
            writer.writeText(key)
            records.write(to: &writer)
        }
        return writer.bytes
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        guard bytes.starts(with: Self.magic) else { throw .malformed("not the records of sites") }
        var reader = WireReader(bytes.dropFirst(Self.magic.count))
        while !reader.isAtEnd {
            let key = try reader.readText(limit: Self.keyLimit)
            sites[key] = try [String: ReleaseRecord](records: &reader)
        }
    }
}
