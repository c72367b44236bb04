import Access
import Gossip
import NodeCluster
import NodeConfig
import NodeEnvironment
import Support
import Upstream

/// The option `--start` of `cluster init` and `join`: makes a member serve its network, and tells how to point
/// clients at the zone's nodes.
struct ClusterStart {
    struct Outcome {
        let configuration: NodeConfiguration
        let changed: Bool
        /// Nil if the operator must still start or restart the node.
        var report: ClusterSummary?
    }

    private let options: ConfigurationOptions
    private let seeds: [ListenAddress]
    private let wasRunning: Bool
    /// The file to write, if the configuration lacks a setting.
    private var edit: (file: SetupFile, document: EditableTOML)?

    /// Checks the configuration, and changes nothing.
    init(_ options: ConfigurationOptions, seeds texts: [String] = []) throws {
        let (parsed, file) = try ConfigurationFile.load(options.config)
        let current = parsed.configuration
        switch current.mode.cluster {
        // `ClusterCommandContext` rejects an enrolled node with its own remedy.
        case .invitation, .site: break
        case .kubernetes, .memberList:
            throw CommandFailure(
                .configuration,
                "--start: the configuration already forms this node's cluster, with [[cluster.member]] or "
                    + "cluster.kubernetes_secret")
        }
        self.options = options
        wasRunning = DataDirectory(current.node.dataDirectory).isInUse
        seeds = try texts.map { try Self.seed($0, defaultPort: current.cluster.listen.port) }
        var allSeeds = current.cluster.seeds
        for seed in seeds where !allSeeds.contains(seed) { allSeeds.append(seed) }
        let lacksListen = !parsed.isSet(["node", "listen"]) && current.node.listen == [.standard]
        guard lacksListen || allSeeds != current.cluster.seeds else { return }

        let settings = try SetupFile(beside: file, name: "lan")
        var document =
            try settings.document()
            ?? EditableTOML(
                "# Written by `edgenode cluster init` or `edgenode join`. You can edit this file.\n",
                file: settings.path)
        if lacksListen {
            let address = ListenAddress(
                trusted: ClusterSettings.everywhere(), port: ListenAddress.standard.port)
            try document.set("listen", to: .strings(["\(address)"]), in: .init("node"))
        }
        if allSeeds != current.cluster.seeds {
            try document.set("seeds", to: .strings(allSeeds.map(\.description)), in: .init("cluster"))
        }
        edit = (settings, document)
    }

    private static func seed(_ text: String, defaultPort port: Int) throws(CommandFailure) -> ListenAddress {
        let isBareIPv6 = text.contains(":") && Endpoint(host: text, port: 1) != nil
        let candidates = isBareIPv6 ? ["[\(text)]:\(port)"] : [text, "\(text):\(port)"]
        guard let address = candidates.compactMap({ try? ListenAddress(parsing: $0) }).first,
            address.port > 0,
            !address.host.contains(",")
        else {
            throw CommandFailure(
                .usage,
                "--seed: invalid address \"\(text)\"; give one host, such as 10.0.0.1 or edge1:4891, and repeat the "
                    + "option for more")
        }
        return address
    }

    /// Writes the settings, and starts or restarts the node, which must have joined its cluster.
    func run(say: (String) -> Void) async throws -> Outcome {
        var hasWritten = false
        if let (file, document) = edit {
            if file.exists {
                hasWritten = try file.update(to: document)
            } else {
                try file.create(Array(document.text.utf8))
                hasWritten = true
            }
            if hasWritten { say("wrote \(file.path)") }
        }
        let (parsed, file) = try ProcessUser.asRoot { try ConfigurationFile.load(options.config) }
        let configuration = parsed.configuration
        warn(about: configuration)
        let activation = try await SetupActivation.joiningCluster(
            configuration, file: file, wasRunning: wasRunning)
        var outcome = Outcome(configuration: configuration, changed: hasWritten || activation.changed)
        if activation.isCurrent {
            outcome.report = try await PeersCommand.report(of: configuration)
            say("the node is running")
        } else if DataDirectory(configuration.node.dataDirectory).isInUse {
            say("next: restart the node")
        } else {
            let option = options.config.map { " --config \(ShellText.argument($0))" } ?? ""
            say("next: start the node with: edgenode run\(option)")
        }
        return outcome
    }

    private func warn(about configuration: NodeConfiguration) {
        if !seeds.allSatisfy(configuration.cluster.seeds.contains) {
            Terminal.printError(
                "warning: --seed has no effect, because another file or a variable sets cluster.seeds; see edgenode config show"
            )
        }
        if configuration.node.listen.allSatisfy(\.isLoopback) {
            return Terminal.printError(
                "warning: node.listen lets only this machine connect; remove that setting and repeat this command"
            )
        }
        let access = configuration.access.settings
        let networks = IPNetwork.privateRanges.compactMap { IPNetwork($0) }
        guard access.anonymousNetworks == nil, let host = ZoneClients.ownHost(configuration),
            let address = NetworkAddress(host), !networks.contains(where: { $0.contains(address) })
        else { return }
        Terminal.printError(
            "warning: \(host) is not a private address, and anyone who can reach it can use the node; "
                + "limit that with a firewall or access.anonymous_networks")
    }
}
