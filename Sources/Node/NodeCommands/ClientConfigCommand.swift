import ArgumentParser
import Certificates
import ClientConfig
import FoundationEssentials
import NodeConfig
import NodeEnvironment
import NodeRuntime
import NodeTrust
import Support
import Upstream

struct ClientConfigCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "client-config", abstract: "Show the settings that point clients at this node.",
        discussion: """
            On a machine without a configuration file, the list of registries and private modules is \
            fetched from the node at --url. The node also serves the settings to machines without edgenode: \
            curl -fsS http://edge.example:4890/client-config/podman | sudo sh
            """,
        subcommands: [
            Go.self, Docker.self, Containerd.self, Podman.self, BuildKit.self, CRIO.self, K3s.self, RKE2.self,
            K0s.self, MicroK8s.self, Uninstall.self,
        ])

    struct Go: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "go",
            abstract: "Show the go command's settings.",
            discussion: """
                EXAMPLES
                  eval "$(edgenode client-config go)"          this shell only
                  edgenode client-config go --form go-env | sh   permanently, in the user's go environment
                  docker build $(edgenode client-config go --form build-args) .
                  edgenode client-config go --url http://edge.example:4890
                """)

        @Option(
            help: ArgumentHelp(
                "\"shell\" (export lines), \"go-env\" (one `go env -w` line) or \"build-args\" (options for a "
                    + "container build)."))
        var form = ClientSettings.Form.shell
        @OptionGroup var nodes: ClientNodeOptions

        func run() async throws {
            let (metadata, urls) = try await nodes.metadata(for: form == .buildArguments ? .build : .printing)
            var settings = ClientSettings(metadata, nodes: urls)
            guard form != .buildArguments else {
                if let node = settings.own.first, node.isLoopback {
                    Terminal.printError(
                        "note: a build container reaches \(node) only with --network host; add that option to the "
                            + "build, or name a node's network address with --url")
                }
                return Terminal.show(settings.text(form))
            }
            settings.check(ProcessInfo.processInfo.environment, form: form)
            settings.keep(ProcessInfo.processInfo.environment)
            for note in settings.notes { Terminal.printError("note: \(note)") }
            Terminal.show(settings.text(form))
        }
    }
}

extension ClientSettings.Form: ExpressibleByArgument {}

/// The options that select the nodes for clients to use.
struct ClientNodeOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The URL that clients use to reach the node, if it differs from the listen address. "
                + "Repeat to add fallback nodes."))
    var url: [String] = []
    @OptionGroup var options: ConfigurationOptions

    /// What the settings are for, which decides the node's URL unless `--url` gives it.
    enum Purpose {
        case printing
        /// The script installs the CA, so a site's clients get the URL that `edgenode join` prints.
        case script
        case build
    }

    /// Returns the setup information from this machine's configuration, or from a node at the URLs if there
    /// is no configuration file.
    /// - Parameter caFile: the CA of the nodes' certificates.
    func metadata(for purpose: Purpose, caFile: String? = nil) async throws -> (
        ClientSetupInfo, urls: [String]
    ) {
        let (loaded, file) = try options.load()
        let configuration = try await loaded.withHeadOfficeNames()
        guard !url.isEmpty else {
            let facts = configuration.clientFacts
            let front = configuration.reachableFront()
            let first =
                switch purpose {
                case .script where facts.site != nil: configuration.secureOrigin?.description ?? front
                case .build: configuration.buildURL(for: front, hasBuiltInCA: facts.authority != nil)
                case .script, .printing: front
                }
            return (facts, facts.nodes(startingWith: first, isLocal: purpose == .script))
        }
        guard file == nil else { return (configuration.clientFacts, url) }
        var reasons: [String] = []
        var unavailable: CommandFailure?
        for text in url {
            let node = try MirrorSettings.url(text).origin
            do { return (try await Self.fetch(from: node, caFile: caFile), url) } catch let error
                as NodeClient.Unreachable
            {
                reasons.append(CommandFailure(error).message)
            } catch {
                if let failure = error as? CommandFailure, failure.status == .unavailable {
                    unavailable = failure
                }
                if case UpstreamFailure.refused(let response) = error, response.status == 503 {
                    unavailable = CommandFailure(.unavailable, "\(node): \(response.words)")
                }
                reasons.append("\(error)")
            }
        }
        if let unavailable { throw unavailable }
        Terminal.printError(
            "note: private registries and modules are omitted because no node could be queried: "
                + reasons.joined(separator: "; "))
        return (configuration.clientFacts, url)
    }

    private static func fetch(from node: UpstreamOrigin, caFile: String?) async throws -> ClientSetupInfo {
        // Only this client checks who listens on a loopback port before it sends a login there.
        let client = try NodeClient(url: "\(node)")
        guard client.sendsPlainLogin else {
            return try await ClientSetupInfo.fetch(from: node, caFile: caFile)
        }
        let answer = try await client.get(ClientSetupInfo.path, headers: [("Accept", "application/json")])
        guard answer.status == 200 else {
            throw CommandFailure(
                answer.status == 503 ? .unavailable : .incomplete,
                "\(node) responded with status \(answer.status): \(answer.text.prefix(300).trimmed(of: \.isWhitespace))"
            )
        }
        return try JSONDecoder().decode(ClientSetupInfo.self, from: Data(answer.body))
    }
}

extension NodeConfiguration {
    /// Returns the URL at which clients on this machine reach the node: from the run file, or else from the
    /// listen address.
    func reachableFront() -> String {
        let front = (try? RunFile.read(from: DataDirectory(node.dataDirectory).runFile))?.front ?? []
        // Few clients accept an IPv6 address.
        let url =
            front.first { !$0.contains("[") } ?? front.first
            ?? frontURL(hostName: ProcessInfo.processInfo.hostName)
        guard let origin = try? UpstreamURL(parsing: url).origin, origin.scheme == .https,
            let certificate = servedCertificate,
            HostName(origin.host).map(certificate.covers) != true,
            let name = ownHosts.first(where: certificate.covers) ?? certificate.hosts.first
        else { return url }
        return "\(UpstreamOrigin(scheme: .https, host: "\(name)", port: origin.port))"
    }
}
