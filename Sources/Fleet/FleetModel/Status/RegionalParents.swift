/// The enrolled sites through which the nodes of other sites report. A parent may pull what was released to those sites.
///
/// A parent cannot claim a site: it has to be the first to deliver one of the latest reports that the site's node
/// has signed.
package struct RegionalParents: Sendable {
    /// A parent counts until the node has sent this many reports in other ways. A node numbers its reports to all of its
    /// uplinks together, and skips far ahead when it restarts.
    private static let reportLimit: UInt64 = 16

    /// By the node's key and then by the parent's site: the sequence number of the latest report that it has delivered.
    private var deliveries: [String: [String: UInt64]] = [:]
    /// By the node's key: the sequence numbers of its latest reports that have arrived.
    private var arrived: [String: [UInt64]] = [:]
    private var nodesByParent: [String: Set<String>] = [:]

    package init() {}

    /// Notes a report of a node in the site list.
    /// - Parameters:
    ///   - parent: the site whose login has delivered the report, or nil if the node has sent it directly.
    ///   - latest: the highest sequence number that has arrived from the node.
    package mutating func record(_ sequence: UInt64, of node: String, through parent: String?, latest: UInt64)
    {
        let recent = (arrived[node] ?? []).filter { Self.isRecent($0, latest: latest) }
        guard !recent.contains(sequence), Self.isRecent(sequence, latest: latest) else { return }
        arrived[node] = recent + [sequence]
        var parents = deliveries[node] ?? [:]
        if let parent {
            parents[parent] = max(sequence, parents[parent] ?? 0)
            nodesByParent[parent, default: []].insert(node)
        }
        deliveries[node] = parents
        dropFormerParents(of: node, latest: latest)
    }

    /// Drops the parents that have delivered none of a node's latest reports.
    package mutating func dropFormerParents(of node: String, latest: UInt64) {
        guard var parents = deliveries[node] else { return }
        for (name, delivered) in parents where !Self.isRecent(delivered, latest: latest) {
            parents[name] = nil
            nodesByParent[name]?.remove(node)
        }
        deliveries[node] = parents.isEmpty ? nil : parents
    }

    private static func isRecent(_ sequence: UInt64, latest: UInt64) -> Bool {
        latest <= sequence || latest - sequence <= reportLimit
    }

    /// Returns the keys of the nodes that report through a site.
    package func nodes(behind site: String) -> Set<String> { nodesByParent[site] ?? [] }
}
