import ArgumentParser
import FleetSiteJoin
import FoundationEssentials
import Glibc
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeLogging
import Upstream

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

    func run() async throws { try await serve(signals: Signals.events()) }

    /// Runs the node until a stop signal.
    /// - Parameter onStart: called whenever the node has started.
    func serve(
        signals subscribe: @autoclosure () -> AsyncStream<Signals.Event>, onStart: () async -> Void = {}
    )
        async throws
    {
        HeapTuning.apply()
        try OpenFilesLimit.checkMinimum()
        let environment = ProcessInfo.processInfo.environment
        let (configuration, file) = try options.load()
        let output = LogOutput(configuration.log, environment: environment)
        let logger = output.logger("node")
        // Handle signals before anything is opened, so that a signal from here on stops the node gracefully.
        let signals = subscribe()
        let manager = ServiceManager(environment: environment)
        let (events, happened) = AsyncStream<Event>.makeStream()
        Task { for await signal in signals { happened.yield(.signal(signal)) } }
        let path = options.config
        let reading: @Sendable () throws -> NodeConfiguration = {
            let (parsed, file) = try ConfigurationFile.load(path)
            for warning in ConfigurationError(file: file, issues: parsed.warnings).lines {
                logger.warning("\(warning)")
            }
            return parsed.configuration
        }
        let settings = SettingsStore(logger: logger)
        func launch(
            _ configuration: NodeConfiguration, replacing previous: Node? = nil,
            change: KubernetesMembership.Change? = nil
        ) -> Task<Void, Never> {
            Task {
                // A stop signal cancels this task, which must not cut the shutdown short.
                if let previous { await Task { await previous.stop() }.value }
                do {
                    let node = try await Node.start(
                        configuration, output: output, file: file, reading: reading, change: change,
                        settings: settings,
                        progress: { manager.starting($0) })
                    happened.yield(.started(node))
                    if let reason = await node.restarts.next(reading: reading) {
                        happened.yield(.restart(reason))
                    }
                } catch { happened.yield(.failed(error, configuration)) }
            }
        }
        var start = launch(configuration)

        var running: Node?
        waiting: for await event in events {
            switch event {
            case .started(let node):
                running = node
                if start.isCancelled { break waiting }
                logger.notice(
                    "loaded configuration", metadata: ["file": "\(file ?? "none (using the defaults)")"])
                for proxy in configuration.upstream.systemProxies {
                    let variable = proxy.schemes.contains(.https) ? "HTTPS_PROXY" : "HTTP_PROXY"
                    logger.notice(
                        "using the proxy from the environment or from edgenode join for upstream requests",
                        metadata: [variable: "\(proxy.origin)"])
                }
                for problem in SystemCertificateAuthorities.problems { logger.warning("\(problem)") }
                for url in node.front { logger.notice("serving", metadata: ["url": "\(url)"]) }
                manager.ready()
                await onStart()
                ProgramPages.relinquish()
            case .restart(.clusterChanged(let change)):
                logger.notice("restarting to join the cluster")
                let next = (try? reading()) ?? running?.configuration ?? configuration
                start = launch(next, replacing: running.take(), change: change)
            case .restart(.enrolled(let next)):
                if next.mode.site == .absent {
                    logger.notice("restarting, because this machine has left its site")
                } else {
                    let kind = next.mode.isClientNode ? "client node" : "node"
                    logger.notice("restarting as a \(kind) of the site \(next.fleet.site)")
                }
                start = launch(next, replacing: running.take())
            case .restart(.settingsChanged):
                let next = running?.configuration ?? configuration
                start = launch(next, replacing: running.take())
            case .failed(let error, let tried):
                if !start.isCancelled, settings.revert(afterFailedStart: error) {
                    start = launch(tried)
                    continue
                }
                if !start.isCancelled { output.keep(.error, "failed to start: \(error)") }
                output.flush()
                if start.isCancelled { return }
                throw error
            case .signal(.reload):
                guard let running else {
                    logger.notice(
                        "ignored the reload signal because the node is still starting; send it again later")
                    continue
                }
                // The reload logs its own result.
                Task { _ = try? await running.reload() }
            case .signal(.stop):
                if running != nil { break waiting }
                if start.isCancelled { stopAtOnce(output) }
                // The next start redoes the store's interrupted work.
                start.cancel()
            }
        }
        guard let node = running else { return }
        start.cancel()
        manager.stopping()
        logger.notice("stopping: finishing the responses in progress")
        let impatience = Task {
            for await event in events { if case .signal(.stop) = event { stopAtOnce(output) } }
        }
        await node.stop()
        impatience.cancel()
        logger.notice("stopped")
        output.flush()
    }

    /// The events that the command waits for.
    private enum Event: Sendable {
        case started(Node)
        case restart(RestartWatcher.Reason)
        case failed(any Error, NodeConfiguration)
        case signal(Signals.Event)
    }

    private func stopAtOnce(_ output: LogOutput) -> Never {
        output.logger("node").warning("received a second signal; stopping immediately")
        output.flush()
        Glibc.exit(130)
    }
}
