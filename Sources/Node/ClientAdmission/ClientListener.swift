import NodeConfig

/// Chooses the address at which client nodes reach this node.
enum ClientListener {
    /// Returns `host:port`, or nil if no other machine can connect.
    /// - Parameters:
    ///   - listeners: the bound addresses of the HTTP server.
    ///   - hosts: the addresses that the node advertises to its peers, the preferred one first.
    static func address(listeners: [ListenAddress], hosts: [String]) -> String? {
        for host in hosts {
            let accepting = [host, "::"] + (host.contains(":") ? [] : ["0.0.0.0"])
            if let listener = listeners.first(where: { accepting.contains($0.host) }) {
                return "\(ListenAddress(trusted: host, port: listener.port))"
            }
        }
        return listeners.first { !$0.isLoopback && !["::", "0.0.0.0"].contains($0.host) }?.description
    }
}
