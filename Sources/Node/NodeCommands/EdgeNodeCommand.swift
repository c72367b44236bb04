import ArgumentParser
import CCrashReport
import CVersion
import Glibc
import NodeConfig
import NodeEnvironment
import NodeRuntime
import NodeTrust
import Support

/// The root command of the edgenode program.
package struct EdgeNodeCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "edgenode",
        abstract:
            "A peer-to-peer cache for Go modules and container images that keeps serving when upstreams are down.",
        discussion: """
            All commands use the first configuration found in this order: --config, EDGENODE_CONFIG, \
            ~/.config/edgenode/cluster.toml, /etc/edgenode/cluster.toml, the built-in defaults.

            Shell completions: `edgenode --generate-completion-script bash|zsh|fish`
            """,
        version: "edgenode \(Version.text)",
        subcommands: [DumpReferenceCommand.self],
        groupedSubcommands: CommandIndex.groups.map {
            CommandGroup(name: $0.title, subcommands: $0.entries.map(\.command))
        }
    )

    /// The commands for the words that other tools use.
    private static let synonyms = [
        "list": "ls", "images": "ls", "pull": "warm", "fetch": "warm", "prefetch": "warm", "remove": "rm",
        "delete": "rm",
        "rmi": "rm", "start": "run", "serve": "run", "members": "peers", "nodes": "peers", "sites": "fleet",
        "prune": "gc", "undo": "undelete", "trash": "undelete",
        "init": "setup", "cert": "tls", "inspect": "why", "info": "status", "save": "export",
        "load": "import",
    ]

    package init() {}

    /// Runs the command in the process's arguments, in a program with these layers above the cache.
    ///
    /// It must begin on the main thread, which alone can restore the process's name and change its user.
    @MainActor package static func main(features: [any Feature.Type]) async {
        Features.install(features)
        crash_report_install(edgenode_version())
        RuntimeTypes.instantiate()
        // libdispatch would warn that an unprivileged process may not raise the priority of its threads.
        setenv("LIBDISPATCH_LOG", "NO", 0)
        do {
            let isHelper = CommandLine.arguments.first?.hasSuffix(CredentialsCommand.helperName) == true
            let words = (isHelper ? ["credentials"] : []) + CommandLine.arguments.dropFirst()
            if let help = CommandIndex.help(for: words) { return Terminal.show(help) }
            if let failure = unknownCommand(words) { throw failure }
            var command = try parseAsRoot(TokenInput.combiningFragments(in: words))
            if command is RunCommand || command is KubernetesRunCommand { ProcessRestart.prepare() }
            try preparePrivileges(for: command)
            if var waiting = command as? any AsyncParsableCommand {
                try await waiting.run()
            } else {
                try command.run()
            }
        } catch let failure as CommandFailure {
            leave(failure)
        } catch let error as ConfigurationError {
            leave(CommandFailure(.configuration, "\(error)"))
        } catch let error as NodeClient.Unreachable {
            leave(CommandFailure(error))
        } catch let error as NodeClient.Interrupted {
            leave(CommandFailure(.unavailable, "\(error)"))
        } catch {
            // The parser quotes unexpected arguments.
            let message = fullMessage(for: error.printable)
            guard PastedToken.redacting(message) != message else { exit(withError: error.printable) }
            Terminal.printError(PastedToken.redacting(message))
            Glibc.exit(exitCode(for: error.printable).rawValue)
        }
    }

    /// Must run before the first suspension. libdispatch then parks the main thread, and glibc no longer changes its user.
    private static func preparePrivileges(for command: any ParsableCommand) throws {
        ProcessUser.clearAmbientCapabilities()
        guard geteuid() == 0 else { return }
        if (command as? any CallerFileCommand)?.needsCallerAccess == true { ProcessUser.keepFileAccess() }
        if let run = command as? RunCommand, let loaded = try? ConfigurationFile.load(run.options.config) {
            let path = loaded.parsed.configuration.node.dataDirectory
            try DataDirectory(path).becomeOwner(permanently: true)
            guard geteuid() != 0 else { return }
            // The defaults of both depend on HOME, which has changed.
            setenv("EDGENODE_NODE_DATA_DIR", path, 1)
            if let file = loaded.file { setenv("EDGENODE_CONFIG", file, 1) }
        }
    }

    /// Returns a failure that suggests the intended command, or nil if the command exists or none is similar.
    static func unknownCommand(_ words: some Sequence<String>) -> CommandFailure? {
        var family: any ParsableCommand.Type = Self.self
        var names = ["edgenode"]
        for word in words {
            let known = family.configuration.subcommands
            if let next = known.first(where: { $0.configuration.commandName == word }) {
                family = next
                names.append(word)
                continue
            }
            guard !known.isEmpty, word != "help", !word.hasPrefix("-"),
                let meant = (names.count == 1 ? synonyms[word] : nil)
                    ?? SpellingSuggestion.to(
                        word, among: known.compactMap { $0.configuration.commandName })
            else { return nil }
            let name = names.joined(separator: " ")
            return CommandFailure(
                .usage, "unknown command \"\(name) \(word)\"; did you mean \"\(name) \(meant)\"?")
        }
        return nil
    }

    private static func leave(_ failure: CommandFailure) -> Never {
        for line in PastedToken.redacting(failure.message).split(separator: "\n") {
            Terminal.printError("edgenode: \(line)")
        }
        Glibc.exit(failure.status.exitStatus)
    }
}

/// The option that selects the configuration file.
package struct ConfigurationOptions: ParsableArguments {
    @Option(
        name: .long, help: ArgumentHelp("The configuration file.", valueName: "file"),
        completion: .file(extensions: ["toml"]))
    package var config: String?

    package init() {}

    package func load() throws(ConfigurationError) -> (configuration: NodeConfiguration, file: String?) {
        let (parsed, file) = try ConfigurationFile.load(config)
        for warning in ConfigurationError(file: file, issues: parsed.warnings).lines {
            Terminal.printError("edgenode: warning: \(warning)")
        }
        return (parsed.configuration.withStoredNames(), file)
    }

    /// For commands that only ask a running node, which goes on serving while its file has an error.
    package func loadForRunningNode() throws(ConfigurationError) -> NodeConfiguration {
        do { return try load().configuration } catch {
            guard let salvaged = ConfigurationFile.salvage(config),
                DataDirectory(salvaged.node.dataDirectory).isInUse
            else { throw error }
            for line in error.lines { Terminal.printError("edgenode: warning: \(line)") }
            return salvaged.withStoredNames()
        }
    }
}

extension ConfigurationOptions {
    package init(config: String?) {
        self.init()
        self.config = config
    }
}

extension DurationText {
    /// Parses the value of a command-line option.
    package static func parse(_ text: String, option: String) throws(CommandFailure) -> Duration {
        do { return try parse(text) } catch { throw CommandFailure(.usage, "\(option): \(error)") }
    }
}
