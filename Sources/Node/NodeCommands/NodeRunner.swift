import FoundationEssentials
import Glibc
import Logging
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeLogging
import NodeRuntime
import Support
import Upstream

/// Takes the node of this process from its start to its stop, and tells the command whether to restart the program.
struct NodeRunner: Sendable {
    enum Ending {
        /// A stop signal has ended the node.
        case stopped
        case restart(RestartState)
    }

    private enum Event: Sendable {
        case started(Node)
        case restart(RestartWatcher.Reason)
        case failed(any Error)
        case signal(Signals.Event)
    }

    private let path: String?
    private let configuration: NodeConfiguration
    /// The source of `configuration`.
    private let source: RestartState.Configuration?
    private let joinFailure: String?
    private let features: [any Feature]
    private let output: LogOutput
    private let logger: Logger
    private let manager: ServiceManager

    init(_ options: ConfigurationOptions, resuming state: RestartState) throws {
        HeapTuning.apply()
        try OpenFilesLimit.checkMinimum()
        let environment = ProcessInfo.processInfo.environment
        path = options.config
        configuration = try state.configuration?.load() ?? options.load().configuration
        source = state.configuration ?? Self.source(of: configuration)
        joinFailure = state.joinFailure
        output = LogOutput(configuration.log, environment: environment)
        output.problems.restore(state.alarms)
        if let lines = state.log { output.recent.restore(lines) }
        logger = output.logger("node")
        features = try Features.all.map { [output] in try $0.init(resuming: state, output: output) }
        manager = ServiceManager(environment: environment)
    }

    private var file: String? { source?.texts.file }

    /// - Parameter onStart: called when the node has started.
    func run(signals: AsyncStream<Signals.Event>, onStart: () async -> Void = {}) async throws -> Ending {
        let (events, happened) = AsyncStream<Event>.makeStream()
        Task { for await signal in signals { happened.yield(.signal(signal)) } }
        let start = Task { await startNode { happened.yield($0) } }
        var running: Node?
        for await event in events {
            switch event {
            case .started(let node):
                if start.isCancelled { return await stop(node, for: nil, events) }
                running = node
                announce(node)
                await onStart()
                ProgramPages.relinquish()
            case .restart(let reason):
                guard let running, canRestart() else { continue }
                return await stop(running, for: reason, events)
            case .failed(let error):
                defer { output.flush() }
                if start.isCancelled { return .stopped }
                if features.contains(where: { $0.revert(afterFailedStart: error) }) {
                    return .restart(state(with: source))
                }
                output.keep(.error, "failed to start: \(error)")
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
                if start.isCancelled { stopAtOnce() }
                // The next start redoes the store's interrupted work.
                start.cancel()
                if let running { return await stop(running, for: nil, events) }
            }
        }
        return .stopped
    }

    // MARK: starting

    /// Starts the node, and then waits until it needs a restart.
    private func startNode(report: (Event) -> Void) async {
        do {
            let node = try await Node.start(
                configuration, output: output, file: file, reading: read, joinFailure: joinFailure,
                features: features, progress: { manager.starting($0) })
            report(.started(node))
            if let reason = await node.restarts.next(reading: read) { report(.restart(reason)) }
        } catch { report(.failed(error)) }
    }

    /// Reads the files again. Blocks.
    @Sendable private func read() throws -> NodeConfiguration {
        let (parsed, file) = try ConfigurationFile.load(path)
        for warning in ConfigurationError(file: file, issues: parsed.warnings).lines {
            logger.warning("\(warning)")
        }
        return parsed.configuration
    }

    private func announce(_ node: Node) {
        logger.notice("loaded configuration", metadata: ["file": "\(file ?? "none (using the defaults)")"])
        for proxy in configuration.upstream.systemProxies {
            let variable = proxy.schemes.contains(.https) ? "HTTPS_PROXY" : "HTTP_PROXY"
            logger.notice(
                "using the proxy from the environment or from edgenode join for upstream requests",
                metadata: [variable: "\(proxy.origin)"])
        }
        for problem in SystemCertificateAuthorities.problems { logger.warning("\(problem)") }
        for url in node.front { logger.notice("serving", metadata: ["url": "\(url)"]) }
        manager.ready()
    }

    // MARK: stopping

    /// - Parameter reason: nil after a stop signal.
    private func stop(_ node: Node, for reason: RestartWatcher.Reason?, _ events: AsyncStream<Event>) async
        -> Ending
    {
        defer { output.flush() }
        let next = reason.flatMap { announceRestart(for: $0, of: node) }
        if reason == nil { announceStop() }
        let signals = Task {
            var isStopping = reason == nil
            for await case .signal(.stop) in events {
                if isStopping { stopAtOnce() }
                isStopping = true
                announceStop()
            }
            return isStopping
        }
        await node.stop()
        var joinFailure: String?
        if case .clusterChanged(let change?) = reason {
            joinFailure = await node.restarts.kubernetes?.save(change)
        }
        signals.cancel()
        if await signals.value {
            logger.notice("stopped")
            return .stopped
        }
        var state = state(with: next)
        state.joinFailure = joinFailure
        return .restart(state)
    }

    private func announceStop() {
        manager.stopping()
        logger.notice("stopping: finishing the responses in progress")
    }

    private func stopAtOnce() -> Never {
        logger.warning("received a second signal; stopping immediately")
        output.flush()
        Glibc.exit(130)
    }

    // MARK: restarting

    private func canRestart() -> Bool {
        do { try ProcessRestart.check() } catch {
            logger.error("\(error.message); it goes on serving without the change until you restart it")
            return false
        }
        return true
    }

    /// Returns the configuration for the next start.
    private func announceRestart(for reason: RestartWatcher.Reason, of node: Node) -> RestartState
        .Configuration?
    {
        manager.restarting()
        switch reason {
        case .clusterChanged:
            logger.notice("restarting to join the cluster")
            return (try? read()).flatMap(Self.source) ?? activeSource(of: node)
        case .enrolled(let next):
            if next.mode.site == .absent {
                logger.notice("restarting, because this machine has left its site")
            } else {
                let kind = next.mode.isClientNode ? "client node" : "node"
                logger.notice("restarting as a \(kind) of the site \(next.provided.siteName)")
            }
            return Self.source(of: next)
        case .settingsChanged:
            return activeSource(of: node)
        }
    }

    private static func source(of configuration: NodeConfiguration) -> RestartState.Configuration? {
        configuration.texts.map { RestartState.Configuration(texts: $0, nodeTexts: $0) }
    }

    private func activeSource(of node: Node) -> RestartState.Configuration? {
        guard let source, let texts = node.configuration.texts else { return source }
        return RestartState.Configuration(texts: texts, nodeTexts: source.nodeTexts)
    }

    private func state(with configuration: RestartState.Configuration?) -> RestartState {
        var state = RestartState(
            configuration: configuration, alarms: output.problems.latest.alarms, log: output.recent.lines)
        for feature in features { feature.save(to: &state) }
        return state
    }
}
