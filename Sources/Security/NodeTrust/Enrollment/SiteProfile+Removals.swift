import Support

// The nodes that were removed from a site (docs/fleet/reference/sites.md, "Removed nodes").

extension SiteProfile {
    /// The start of the head office's 401 response to a node that it has removed. A node that it merely does not know,
    /// as after a restore, gets another text.
    package static let removalNotice = "this node was removed from its site"

    package func hasRemoved(_ key: String) -> Bool { removedNodes?.contains { $0.key == key } == true }

    /// The removed nodes by the host of their last address, unless a current node has that host.
    package var removedNodesByHost: [String: SiteRecord.Node] {
        let current = Set(site.nodes.compactMap(\.host))
        var found: [String: SiteRecord.Node] = [:]
        for node in removedNodes ?? [] {
            if let host = node.host, !current.contains(host), found[host] == nil { found[host] = node }
        }
        return found
    }
}

extension SiteRecord.Node {
    /// Returns the 16 hexadecimal digits by which clients recognize the node with this key.
    package static func clientID(ofKey key: String) -> String { String("\(Digest(of: key.utf8))".suffix(16)) }

    fileprivate var host: String? {
        guard let address, let colon = address.lastIndex(of: ":") else { return nil }
        return String(address[..<colon])
    }
}
