import ArgumentParser
import NodeEnvironment
import NodeRuntime

struct RunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Run the node in the foreground.",
        discussion: """
            SIGTERM and SIGINT stop the node after it finishes the responses in progress (for at most \
            limits.shutdown_grace); a second signal stops it immediately. SIGHUP reloads the configuration, \
            like `edgenode reload`. Logs go to standard error.

            EXAMPLES
              edgenode run
              edgenode run --config /etc/edgenode/cluster.toml
              EDGENODE_GO_UPSTREAMS=off edgenode run      serve cached modules only
            """)

    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let runner = try NodeRunner(options, resuming: RestartState.take())
        guard case .restart(let state) = try await runner.run(signals: Signals.events()) else { return }
        try state.restart()
    }
}
