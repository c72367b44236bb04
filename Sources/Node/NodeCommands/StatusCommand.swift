import ArgumentParser
import ContentAdmin
import NodeConfig
import NodeRuntime
import Support
import Upstream

struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the running node's cache usage, traffic and upstream health.",
        discussion: """
            Also shows, for the whole site, how many of the images and modules in use can be pulled offline, \
            the traffic saved, and the members that are down.

            Exits with 69 if the node is unreachable, and with 1 if it responds but is not ready.

            EXAMPLES
              edgenode status
              edgenode status --json | jq .node.store
              edgenode status --quiet && echo ready
            """)

    @Flag(help: "Print the raw JSON response of the status API.")
    var json = false
    @Flag(help: "Print nothing and report readiness through the exit status, for health checks.")
    var quiet = false
    @OptionGroup var location: NodeAddressOptions

    func validate() throws {
        if quiet, json { throw ValidationError("--quiet and --json cannot be used together.") }
    }

    func run() async throws {
        let client = try location.client()
        if quiet {
            let answer = try await client.get("/readyz")
            guard answer.status == 200 else { throw CommandFailure(.incomplete, answer.text) }
            return
        }
        let (report, text) = try await client.status()
        if json {
            Terminal.show(text.trimmed(of: \.isNewline))
        } else {
            for line in StatusTable.lines(report) { Terminal.show(line) }
        }
        if let reason = report.node.notReadyBecause {
            throw CommandFailure(.incomplete, "the node is not ready: \(reason)")
        }
    }
}

/// The options that select the running node that a command contacts.
package struct NodeAddressOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp("Use the node at this URL instead of the local node.", valueName: "url"))
    package var url: String?
    @OptionGroup package var options: ConfigurationOptions

    package init() {}

    package func client() throws -> NodeClient {
        try url.map { try NodeClient(url: $0) } ?? NodeClient.forNode(of: try options.loadForRunningNode())
    }

    /// Returns the configuration with the names that the node knows.
    /// - Parameter subjects: the command-line arguments.
    package func configuration(for subjects: [String]) async throws -> NodeConfiguration {
        var configuration = try options.load().configuration
        guard let url else { return await configuration.withCurrentNames(for: subjects) }
        let client = try NodeClient(url: url)
        // This machine need not configure the registries of another node. Like a parent, that node decides on them.
        configuration.upstream.parents = [try UpstreamURL(parsing: url)]
        configuration.registry.takesOthers = true
        return await configuration.withNames(of: client, for: subjects)
    }

    /// Runs `body` with the node at the URL, or else with the local store.
    func withStore<Result>(
        _ configuration: NodeConfiguration, _ body: (any StoreAdministration) async throws -> Result
    )
        async throws -> Result
    {
        guard let url else { return try await StoreAccess.withStore(configuration, body) }
        return try await body(NodeClient(url: url))
    }

    func withContents<Result>(_ body: (any ContentsAccess) async throws -> Result) async throws -> Result {
        guard let url else {
            return try await StoreAccess.withContents(try options.loadForRunningNode(), body)
        }
        return try await body(NodeClient(url: url))
    }
}
