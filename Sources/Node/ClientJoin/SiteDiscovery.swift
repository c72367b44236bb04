import Gossip
import NodeConfig
import NodeTrust

/// Finds the nodes of a client node's site on the LAN (Sources/Node/client-nodes.md, "Finding the site's nodes").
enum SiteDiscovery {
    private static let standardPort: UInt16 = 4891
    private static let timeout = Duration.milliseconds(300)

    /// Returns `host:port` of the nodes that claim to have one of the tags.
    /// - Parameters:
    ///   - known: their last known addresses.
    ///   - port: the cluster port of one of them.
    static func addresses(of tags: [ClientTag], known: [String], port: Int?) async -> [String] {
        // A broadcast cannot help to find a node that listens on loopback.
        let isLocal =
            !known.isEmpty && known.allSatisfy { SiteNodeConnection.origin(of: $0)?.isLoopback == true }
        guard !isLocal else { return [] }
        let ports = Set([standardPort, port.flatMap { UInt16(exactly: $0) } ?? standardPort])
        let found = await DiscoveryQuery.findMembers(
            tags: tags.map(\.bytes), ports: ports.sorted(), within: timeout
        ) {
            !NetworkInterfaces.isForGuests($0)
        }
        return found.map(\.description)
    }
}
