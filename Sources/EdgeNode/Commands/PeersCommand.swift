import ArgumentParser
import FoundationEssentials
import NodeCluster
import NodeConfig
import NodeEnvironment
import Support

struct PeersCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "peers",
        abstract: "List cluster members and the measured speed of each source.",
        discussion: """
            The second table has the reachable members, the bucket, the parent and the upstreams, in the order \
            in which the node would ask them for a layer that they all have.

            EXAMPLES
              edgenode peers
              edgenode peers --json
            """)

    @Flag(name: .long, help: "Print the list as JSON.") var json = false
    @OptionGroup var location: NodeAddressOptions

    func run() async throws { try await Self.show(location.options, url: location.url, json: json) }

    static func show(_ options: ConfigurationOptions, url: String? = nil, json: Bool) async throws {
        let found = if let url { try await NodeClient(url: url).cluster() } else { try await report(options) }
        guard let report = found else { throw CommandFailure(.unavailable, "that node is not in a cluster") }
        guard !json else {
            let encoder = JSONEncoder(formatting: [.prettyPrinted, .sortedKeys])
            Terminal.show(String(decoding: try encoder.encode(report), as: UTF8.self))
            return
        }
        for line in table(report) { Terminal.show(line) }
    }

    static func report(_ options: ConfigurationOptions) async throws -> ClusterSummary {
        try await report(of: try options.loadForRunningNode())
    }

    static func report(of configuration: NodeConfiguration) async throws -> ClusterSummary {
        let client = try configuration.runningNode()
        guard let report = try await client.cluster() else {
            if let reason = try await client.status().report.node.aloneBecause {
                throw CommandFailure(.unavailable, "the node is running standalone: \(reason)")
            }
            throw CommandFailure(
                .unavailable,
                configuration.isClusterMember
                    ? "the node was started before it joined the cluster; restart it"
                    : "this node is not in a cluster; " + configuration.mode.standaloneRemedy
            )
        }
        return report
    }

    static func table(_ report: ClusterSummary) -> [String] {
        var rows = [["NAME", "NODE", "ADDRESS", "ZONE", "STATE", "RTT", "OBJECTS", "IN", "OUT", "ROLES"]]
        rows.append([
            report.name ?? "-", short(report.node) + " *", report.address, report.zone, "this node", "",
            "\(report.holds)", "",
            "",
            report.roles.joined(separator: ","),
        ])
        for peer in report.peers {
            rows.append([
                peer.name ?? "-", short(peer.node), peer.address, peer.zone,
                peer.state + (peer.penalizedFor == nil ? "" : " (penalized)"),
                peer.roundTrip.map(SourceText.milliseconds) ?? "-", "\(peer.holds)",
                ByteSize.rounded(Int64(clamping: peer.bytesIn)),
                ByteSize.rounded(Int64(clamping: peer.bytesOut)),
                peer.roles.joined(separator: ","),
            ])
        }
        var lines: [String]
        if let sources = report.sources {
            // The round trips are in the table of sources.
            for index in rows.indices { rows[index].remove(at: 5) }
            lines = TextTable.lines(rows) + [""] + SourceText.table(sources)
        } else {
            lines = TextTable.lines(rows)
        }
        for peer in report.peers {
            if let what = peer.penalizedFor { lines.append("\(short(peer.node)) is penalized: \(what)") }
            if peer.gossipOverTCP == true {
                lines.append(
                    "UDP is blocked between this node and \(peer.name ?? short(peer.node)), so gossip uses TCP, "
                        + "which needs more traffic; allow UDP in both directions")
            }
            if let days = peer.expiresInDays, days < 30 {
                lines.append(
                    "the certificate of \(short(peer.node)) expires in \(pluralize(days, "day")); invite the node again"
                )
            }
        }
        let trust =
            [(report.name ?? short(report.node), report.trust)]
            + report.peers.map { ($0.name ?? short($0.node), $0.trust) }
        for (state, reason) in [
            (ZoneTrust.untrusted, "see edgenode doctor"), (.withheld, "the trust was withheld"),
        ] {
            let names = trust.filter { $0.1 == state.rawValue }.map(\.0)
            if !names.isEmpty {
                lines.append("not trusted in their zone: \(abridged(names.sorted(), to: 20)); \(reason)")
            }
        }
        lines += report.sharedKeys
        for one in report.refused ?? [] { lines.append("\(short(one.node)) is refused: \(one.reason)") }
        for one in report.refusedBy ?? [] { lines.append("\(one.address): \(one.reason)") }
        return lines
    }

    private static func short(_ node: String) -> String {
        String(node.split(separator: ":").last?.prefix(12) ?? "")
    }
}
