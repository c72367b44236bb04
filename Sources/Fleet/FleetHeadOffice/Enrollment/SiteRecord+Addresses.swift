import Access
import FleetModel
import NodeTrust
import Upstream

extension SiteRecord {
    /// Removes the addresses of returned nodes that are not private, if a node that the head office has enrolled
    /// itself has a private one. Any backup can admit a node during a recovery, and the site's nodes and clients
    /// would connect to it wherever it is.
    mutating func hideRemoteAddresses(ofReturned hasReturned: (_ key: String) -> Bool) {
        let remote = nodes.indices.filter { hasReturned(nodes[$0].key) && !nodes[$0].hasPrivateAddress }
        guard !remote.isEmpty, nodes.contains(where: { !hasReturned($0.key) && $0.hasPrivateAddress }) else {
            return
        }
        for index in remote { nodes[index].address = nil }
    }
}

extension SiteRecord.Node {
    fileprivate var hasPrivateAddress: Bool {
        guard let address, let colon = address.lastIndex(of: ":"),
            let host = NetworkAddress(String(address[..<colon].filter { $0 != "[" && $0 != "]" }))
        else { return false }
        return IPNetwork.privateRanges.contains { IPNetwork($0)?.contains(host) == true }
    }
}
