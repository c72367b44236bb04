/// The enrolled sites through which the nodes of other sites report. A parent may pull what was released to those sites.
///
/// A parent cannot claim a site: it has to deliver one of the latest reports that the site's node has signed.
package struct RegionalParents: Sendable {
    /// A parent counts until the node has sent this many reports in other ways. A node numbers its reports to all of its
    /// uplinks together, and skips far ahead when it restarts.
    private static let reportLimit: UInt64 = 16

    /// By the node's key and then by the parent's site: the sequence number of the latest report that it has delivered.
    private var deliveries: [String: [String: UInt64]] = [:]
    private var nodesByParent: [String: Set<String>] = [:]

    package init() {}

    /// Notes a report of a node in the site list.
    /// - Parameters:
    ///   - parent: the site whose login has delivered the report, or nil if the node has sent it directly.
    ///   - latest: the highest sequence number that has arrived from the node.
    package mutating func record(_ sequence: UInt64, of node: String, through parent: String?, latest: UInt64)
    {
        var parents = deliveries[node] ?? [:]
        if let parent {
            parents[parent] = max(sequence, parents[parent] ?? 0)
            nodesByParent[parent, default: []].insert(node)
        }
        for (name, delivered) in parents where latest > delivered && latest - delivered > Self.reportLimit {
            parents[name] = nil
            nodesByParent[name]?.remove(node)
        }
        deliveries[node] = parents.isEmpty ? nil : parents
    }

    /// Returns the keys of the nodes that report through a site.
    package func nodes(behind site: String) -> Set<String> { nodesByParent[site] ?? [] }
}
