import ArgumentParser
import FoundationEssentials
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeRuntime
import Problems
import StatusUI
import Support

struct PeersCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "peers",
        abstract: "List cluster members, client nodes and the measured speed of each source.",
        discussion: """
            The second table has the reachable members, the bucket, the parent and the upstreams, in the order \
            in which the node would ask them for a layer that they all have.

            EXAMPLES
              edgenode peers
              edgenode peers --json
            """)

    /// The JSON of the command: the cluster's summary, and `clientNodes` if there are any.
    private struct Listing: Encodable {
        private enum CodingKeys: CodingKey { case clientNodes }

        let report: ClusterSummary
        let clientNodes: (any Encodable)?

        func encode(to encoder: any Encoder) throws {
            try report.encode(to: encoder)
            var container = encoder.container(keyedBy: CodingKeys.self)
            if let clientNodes { try container.encode(clientNodes, forKey: .clientNodes) }
        }
    }

    @Flag(name: .long, help: "Print the list as JSON.") var json = false
    @OptionGroup var location: NodeAddressOptions

    func run() async throws { try await Self.show(location.options, url: location.url, json: json) }

    static func show(_ options: ConfigurationOptions, url: String? = nil, json: Bool) async throws {
        let found = if let url { try await NodeClient(url: url).cluster() } else { try await report(options) }
        guard let report = found else { throw CommandFailure(.unavailable, "that node is not in a cluster") }
        let client = try url.map { try NodeClient(url: $0) } ?? options.loadForRunningNode().runningNode()
        var clientNodes: ClientNodeListing?
        for feature in Features.all where clientNodes == nil {
            clientNodes = await feature.clientNodes(of: client)
        }
        guard !json else {
            let listing = Listing(report: report, clientNodes: clientNodes?.json)
            let encoder = JSONEncoder(formatting: [.prettyPrinted, .sortedKeys])
            Terminal.show(String(decoding: try encoder.encode(listing), as: UTF8.self))
            return
        }
        for line in table(report) + (clientNodes?.lines ?? []) { Terminal.show(line) }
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

    /// The table of members. Its first row is this node, for which the subject is nil.
    private static func members(_ report: ClusterSummary) -> Table {
        typealias MemberColumn = Table.Column<PeerSummary?>
        func column(_ heading: String, own: String, _ text: @escaping (PeerSummary) -> String) -> MemberColumn
        {
            .plain(heading) { $0.map(text) ?? own }
        }
        var columns = [
            column("name", own: report.name ?? "-") { $0.name ?? "-" },
            column("node", own: short(report.node) + " *") { short($0.node) },
            column("address", own: report.address) { $0.address },
            column("zone", own: report.zone) { $0.zone },
            column("state", own: "this node") { $0.state + ($0.penalizedFor == nil ? "" : " (penalized)") },
        ]
        // The table of sources has the round trips, if the node reports it.
        if report.sources == nil {
            columns.append(column("RTT", own: "") { $0.roundTrip.map(SourceText.milliseconds) ?? "-" })
        }
        columns += [
            column("objects", own: "\(report.holds)") { "\($0.holds)" },
            column("in", own: "") { ByteSize.rounded(Int64(clamping: $0.bytesIn)) },
            column("out", own: "") { ByteSize.rounded(Int64(clamping: $0.bytesOut)) },
            column("roles", own: report.roles.joined(separator: ",")) { $0.roles.joined(separator: ",") },
        ]
        let subjects: [PeerSummary?] = [nil] + report.peers
        return Table(subjects, in: .text, columns)
    }

    static func table(_ report: ClusterSummary) -> [String] {
        var lines = members(report).lines
        if let sources = report.sources { lines += SourceText.table(sources).paragraph }
        for peer in report.peers {
            if let what = peer.penalizedFor { lines.append("\(short(peer.node)) is penalized: \(what)") }
            if peer.gossipOverTCP == true {
                lines.append(
                    "UDP is blocked between this node and \(peer.name ?? short(peer.node)), so gossip uses TCP, "
                        + "which needs more traffic; allow UDP in both directions")
            }
            if report.strictExpiry == true, let days = peer.expiresInDays, days < 30 {
                let state = days < 0 ? "has expired" : "expires in \(pluralize(days, "day"))"
                lines.append(
                    "the certificate of \(peer.name ?? short(peer.node)) \(state); "
                        + "a running member renews it while it has the cluster's root key")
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
        lines += report.sharedKeyProblems.map(\.text)
        for one in report.refused ?? [] { lines.append("\(short(one.node)) is refused: \(one.reason)") }
        for one in report.refusedBy ?? [] { lines.append("\(one.address): \(one.reason)") }
        return lines
    }

    private static func short(_ node: String) -> String { Table.abbreviated(key: node) }
}
