import Gossip
import NodeCluster
import NodeConfig
import Support

/// The commands that point a client at the known nodes of a zone. They use IP addresses, because the DNS server
/// may be unreachable during an outage.
struct ZoneClients {
    /// The number of URLs that `/client-config` accepts.
    private static let nodeLimit = 16

    /// Configures all clients that are installed on a machine.
    let command: String
    /// Configures the go command of one user. Nil if the node accepts only HTTPS.
    let goCommand: String?
    private let packageInstructions: [String]

    /// The other nodes' port for clients is assumed to be this node's.
    /// - Parameter seeds: the nodes to list if the node knows no member yet.
    init(_ outcome: ClusterStart.Outcome, seeds: [String] = []) {
        let configuration = outcome.configuration
        packageInstructions = configuration.packageClientInstructions
        if configuration.refusesHTTP, let access = configuration.clientAccess {
            (command, goCommand) = (access.clientCommand, nil)
            return
        }
        let listen = Self.listenAddress(configuration)
        let port = listen.port == 0 ? Self.boundPort(configuration) ?? 0 : listen.port
        let own = Self.ownHost(configuration, outcome.report) ?? "127.0.0.1"
        func url(_ host: String) -> String { "http://\(ListenAddress(trusted: host, port: port))" }
        let query = Self.hosts(own: own, outcome.report, seeds: seeds).map { "url=\(url($0))" }.joined(
            separator: "&")
        // Without -g, curl takes the brackets of an IPv6 address in the query for a range.
        let curl = query.contains("[") ? "curl -gfsS" : "curl -fsS"
        command = "\(curl) \(ShellText.quoted("\(url(own))/client-config?\(query)")) | sudo sh"
        goCommand = "\(curl) \(ShellText.quoted("\(url(own))/client-config/go?form=go-env&\(query)")) | sh"
    }

    /// The nodes that are up come first, in the order of their addresses, so that all nodes print the same list.
    private static func hosts(own: String, _ report: ClusterSummary?, seeds: [String]) -> [String] {
        func hosts(of addresses: [String]) -> [String] {
            addresses.compactMap { Endpoint(parsing: $0) }.filter { $0.address.contains { $0 != 0 } }.sorted()
                .compactMap { try? ListenAddress(parsing: "\($0)").host }
        }
        let neighbors = report?.neighbors ?? []
        let alive = neighbors.filter { $0.state == "alive" }.map(\.address)
        let up = hosts(of: alive + ["\(ListenAddress(trusted: own, port: 1))"])
        let others = hosts(of: report?.peers.isEmpty == false ? neighbors.map(\.address) : seeds)
        var seen: Set<String> = []
        return Array((up + [own] + others).filter { seen.insert($0).inserted }.prefix(nodeLimit))
    }

    var lines: [String] {
        packageInstructions + [
            "On each client without the package, configure docker, containerd or podman:", "  " + command,
        ]
            + (goCommand.map { ["As each user of go there:", "  " + $0] } ?? [])
    }

    /// The host at which other machines reach this node's HTTP server. Nil if the machine has no address.
    /// - Parameter report: that of the running node, which shows the interface that its cluster uses.
    static func ownHost(_ configuration: NodeConfiguration, _ report: ClusterSummary? = nil) -> String? {
        let host = listenAddress(configuration).host
        guard ["0.0.0.0", "::"].contains(host) else { return host }
        let addresses = ClusterAddresses(configuration.cluster)
        let advertised = (addresses.forToken(report) + addresses.own().map(\.description)).compactMap {
            try? ListenAddress(parsing: $0).host
        }
        return (advertised + NetworkInterfaces.outward(NetworkInterfaces.addresses)).first {
            host == "::" || !$0.contains(":")
        }
    }

    private static func listenAddress(_ configuration: NodeConfiguration) -> ListenAddress {
        configuration.node.listen.first { !$0.isLoopback } ?? configuration.node.listen.first ?? .standard
    }

    private static func boundPort(_ configuration: NodeConfiguration) -> Int? {
        configuration.reachableFront().split(separator: ":").last.flatMap { Int($0) }
    }
}

extension ClusterSummary {
    /// The other members of this node's zone.
    package var neighbors: [PeerSummary] { peers.filter { $0.zone == zone } }
}
