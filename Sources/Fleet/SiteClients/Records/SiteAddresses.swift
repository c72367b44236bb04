/// The addresses at which clients reach the site's nodes now.
struct SiteAddresses: Sendable, Equatable {
    /// The address under which the clients on the node's own machine are recorded.
    static let local = "127.0.0.1"

    /// This node's addresses, without those of loopback.
    var own: [String] = []
    var peers: [String] = []
    /// The names that the setup script of release 0.4.0 has mapped to the nodes' addresses in `/etc/hosts`.
    var mappedNames: [String] = []
    /// Whether clients without a record of their settings are assumed to use the address at which they arrive.
    var tracksPulls = false

    /// Returns the address under which a client is recorded.
    func key(of client: String) -> String {
        let address = client.utf8.starts(with: "::ffff:".utf8) ? String(client.dropFirst(7)) : client
        return address == "::1" || own.contains(address) ? Self.local : address
    }

    func isNode(_ host: String) -> Bool { own.contains(host) || peers.contains(host) }

    /// Returns the hosts if all of them are addresses of nodes. A name, a loopback address or a virtual address
    /// survives the change of a node's address.
    func tracked(_ hosts: [String]) -> [String]? { !hosts.isEmpty && hosts.allSatisfy(isNode) ? hosts : nil }

    /// Returns the addresses that a client probably has, judging by the host for which it has sent a request.
    func assumed(for client: String, requesting host: String?) -> [String]? {
        guard tracksPulls, let host else { return nil }
        if own.contains(host) { return [host] + peers }
        guard mappedNames.contains(host), client != Self.local else { return nil }
        func sharedOctets(_ address: String) -> Int {
            zip(address.split(separator: "."), client.split(separator: ".")).prefix { $0 == $1 }.count
        }
        // A node behind NAT, as in a container, is in another network than its clients.
        guard let nearest = own.max(by: { sharedOctets($0) < sharedOctets($1) }), sharedOctets(nearest) > 0
        else { return nil }
        return [nearest] + peers
    }
}
