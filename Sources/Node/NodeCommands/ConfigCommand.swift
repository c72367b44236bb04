import ArgumentParser
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeRuntime
import Problems
import Selectors
import Support
import Upstream
import Warming
import Workloads

struct ConfigCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config", abstract: "Check or show the configuration.",
        subcommands: [Check.self, Show.self, Variables.self])

    struct Check: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "check",
            abstract: "Validate the configuration and the files it refers to.",
            discussion: """
                Does not start the node or use the network. Reports every error and exits with 78 if there \
                are any.

                EXAMPLE
                  edgenode config check --config cluster.toml
                """)

        @OptionGroup var options: ConfigurationOptions

        func run() throws {
            let (loaded, file) = try options.load()
            if let problem = loaded.distributed.problem {
                Terminal.printError("edgenode: warning: some distributed settings are ignored: \(problem)")
            }
            if let ineffective = loaded.distributed.ineffective {
                Terminal.printError(
                    "edgenode: warning: some of the head office's settings have \(ineffective)")
            }
            // Distributed settings cannot be corrected here, and never keep the node from starting.
            let configuration = loaded.applying(DistributedLayers())
            try configuration.checkEnrollment()
            try DataDirectory(configuration.node.dataDirectory).becomeOwner()
            let mistakes =
                ConfigurationChecks.fileFailures(in: configuration) + Self.checkSources(configuration)
            if let first = mistakes.first {
                throw CommandFailure(first.status, mistakes.map(\.message).joined(separator: "\n"))
            }
            let added = Features.all.flatMap { $0.warnings(about: configuration) }
            let membership = configuration.membershipProblem.map { ["\($0)"] } ?? []
            for warning in configuration.unknownNameWarnings + added.map(\.description) + membership {
                Terminal.printError("edgenode: warning: \(warning)")
            }
            Terminal.show("\(file ?? "the defaults (no configuration file)"): no errors")
        }

        /// Parses the sources of `[[warm]]` and `[keep]`. What a later deployment or a parent may still supply is only a
        /// warning.
        private static func checkSources(_ configuration: NodeConfiguration) -> [CommandFailure] {
            guard let parser = try? PinPattern(configuration) else { return [] }
            var failures: [(key: String, failure: CommandFailure)] = []
            func warn(_ text: String) { Terminal.printError("edgenode: warning: \(text)") }
            for list in configuration.warm {
                do { for warning in try list.request(parser).warnings { warn(warning.text) } } catch {
                    failures.append(("warm.what of \(list.name)", error))
                }
            }
            do { for warning in try configuration.keep.request(parser).warnings { warn(warning.text) } } catch
            {
                failures.append(("keep.images", error))
            }
            return failures.compactMap { key, failure in
                guard [.noInput, .unavailable].contains(failure.status) else {
                    return CommandFailure(.configuration, "\(key): \(failure)")
                }
                warn("\(key): \(failure)")
                return nil
            }
        }
    }

    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract: "Show the settings of all configuration files, each with its origin.",
            discussion: "Other keys have their defaults, which cluster.example.toml lists.")

        @OptionGroup var options: ConfigurationOptions

        func run() throws {
            let (parsed, file) = try ConfigurationFile.load(options.config)
            Terminal.show(
                "# configuration: \(file ?? "no file")\n# data directory: \(parsed.configuration.node.dataDirectory)"
            )
            Terminal.show(parsed.text())
            if let saved = parsed.configuration.savedProxy {
                saved.lines(under: parsed.configuration.upstream).forEach(Terminal.show)
            }
            parsed.configuration.machineRouteLines.forEach(Terminal.show)
        }
    }

    struct Variables: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "variables",
            abstract: "List the environment variables that override the configuration file.")

        func run() throws {
            let parsed = try NodeConfiguration.parse("", environment: ["HOME": "/"])
            for name in parsed.variables { Terminal.show(name) }
        }
    }
}
