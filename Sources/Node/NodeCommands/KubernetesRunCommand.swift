import ArgumentParser
import ContainerdConfig
import NodeConfig
import NodeEnvironment
import NodeRuntime
import NodeTrust
import Support
import Workloads

/// Runs the node of a chart's pod through upgrades and the uninstall (docs/kubernetes.md).
struct KubernetesRunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run-node",
        abstract: "Run the node in a pod of the chart's DaemonSet.",
        discussion: """
            Like `edgenode run`, but takes over from the previous pod on the machine, which resumes if this one \
            fails. If the configuration is invalid, it leaves that pod running, or else starts with the last good \
            configuration. When the chart is uninstalled, it does the work of remove-root-key.

            EXAMPLE
              edgenode kubernetes run-node --daemon-set edgenode
            """)

    /// How long to wait for a node that does not use `TakeoverLock`, such as that of a 0.4.0 pod.
    private static let storeTimeout = Duration.seconds(120)
    /// How long a sidecar that fails can delay the node's start. The chart's readiness probe must start later.
    private static let sidecarTimeout = Duration.seconds(10)

    @OptionGroup var options: ConfigurationOptions
    @Option(help: ArgumentHelp("The DaemonSet of this pod.", valueName: "name")) var daemonSet: String

    /// The signals that the process has received.
    private struct SignalState: Sendable {
        var isTerminating = false
        /// Passes signals to the running node.
        var node: AsyncStream<Signals.Event>.Continuation?
    }

    func run() async throws {
        let signals = Watched(SignalState())
        let events = Signals.events()
        Task {
            for await event in events {
                switch event {
                case .stop: signals.update { $0.isTerminating = true }
                case .reload: signals.value.node?.yield(.reload)
                }
            }
        }
        // The data directory is needed even if the configuration is invalid.
        let settings = try ConfigurationFile.salvage(options.config) ?? options.load().configuration
        let folder = DataDirectory(settings.node.dataDirectory)
        try folder.create()
        let watcher = UninstallWatcher(daemonSet: daemonSet)
        Task { await watcher.run() }

        try await serveUntilTerminated(folder, signals, resuming: RestartState.take())

        guard await watcher.isUninstalled() else { return }
        try LastGoodConfiguration(folder).remove()
        // The machines have the only copies of the key until a member has filled a recreated Secret.
        if await watcher.mayBeEmpty(secret: "\(daemonSet)-cluster") { return }
        try await KubernetesCommand.RemoveRootKey.remove(from: folder)
    }

    /// Restarts the program when the node needs that, and after another pod has taken over.
    private func serveUntilTerminated(
        _ folder: DataDirectory, _ signals: Watched<SignalState>, resuming state: RestartState
    ) async throws {
        let lock = TakeoverLock(folder, held: state.pod?.lock)
        defer { lock.release() }
        let holdsLock = state.pod?.lock != nil
        if !holdsLock {
            guard try await acquire(lock, of: folder, isResuming: state.pod != nil, signals) else { return }
        }
        let (nodeSignals, node) = AsyncStream<Signals.Event>.makeStream()
        signals.update { $0.node = node }
        let stopper = Task {
            if try await Self.wait(signals, until: { lock.isRequested }) {
                Terminal.printError("edgenode: another pod takes over; this pod resumes if that one ends")
            }
            node.yield(.stop)
        }
        defer { stopper.cancel() }
        let (ending, files) = try await serve(
            LastGoodConfiguration(folder), resuming: state, signals: nodeSignals)
        if signals.value.isTerminating { return }
        switch ending {
        case .restart(var next):
            next.pod = RestartState.Pod(lock: lock.serving, files: files)
            try next.restart()
        case .stopped:
            lock.release()
            try RestartState(pod: RestartState.Pod(files: files)).restart()
        }
    }

    /// Returns false if the pod terminates before the condition holds.
    private static func wait(_ signals: Watched<SignalState>, until condition: () -> Bool) async throws
        -> Bool
    {
        while !signals.value.isTerminating {
            if condition() { return true }
            try await signals.wait(within: PeriodicTask.timeout(.milliseconds(500)), until: \.isTerminating)
        }
        return false
    }

    /// Waits until this pod may run the node, and returns false if it terminates first.
    /// - Parameter isResuming: whether another pod has taken over from this one.
    private func acquire(
        _ lock: TakeoverLock, of folder: DataDirectory, isResuming: Bool, _ signals: Watched<SignalState>
    ) async throws -> Bool {
        // Without the sidecar's first pass, the node would not know the machine's mirrors and CAs.
        if let report = ContainerdReport.path {
            let deadline = ContinuousClock.now + Self.sidecarTimeout
            let hasReport = { (try? ContainerdReport.read(report)) != nil || .now >= deadline }
            guard try await Self.wait(signals, until: hasReport) else { return false }
        }
        let isTakeover = !isResuming && isConfigurationValid()
        guard try await Self.wait(signals, until: { lock.acquire(isTakeover: isTakeover) }) else {
            return false
        }
        let deadline = ContinuousClock.now + Self.storeTimeout
        return try await Self.wait(signals) { !folder.isInUse || .now >= deadline }
    }

    /// Serves with the current configuration if it is valid, or else with the last good one.
    /// - Parameter state: its files take precedence, because the ConfigMap and the last good copy may both be those of
    ///   an upgrade that is being rolled back.
    /// - Returns: also the files with which it served.
    private func serve(
        _ lastGood: LastGoodConfiguration, resuming state: RestartState, signals: AsyncStream<Signals.Event>
    ) async throws -> (NodeRunner.Ending, LastGoodConfiguration.Files?) {
        func save(_ files: LastGoodConfiguration.Files?) async {
            guard let files else { return }
            do { try await StateFile.onThread { try lastGood.save(files) } } catch {
                Terminal.printError("edgenode: warning: cannot save a copy of the configuration: \(error)")
            }
        }
        func runner(for file: String?) throws -> NodeRunner {
            try NodeRunner(ConfigurationOptions.parse(Self.arguments(file)), resuming: state)
        }

        let earlier = state.pod?.files
        if let kept = state.configuration {
            let ending = try await runner(for: kept.texts.file).run(signals: signals) { await save(earlier) }
            return (ending, earlier)
        }
        await save(earlier)
        let current = try? LastGoodConfiguration.read(options.config ?? ConfigurationFile.systemWide)
        guard earlier == nil || earlier == current, isConfigurationValid() else {
            let file = lastGood.file
            if let file {
                Terminal.printError("edgenode: warning: starting with the last good configuration, \(file)")
            }
            let copy = file.flatMap { try? LastGoodConfiguration.read($0) }
            return (try await runner(for: file ?? options.config).run(signals: signals), earlier ?? copy)
        }
        let ending = try await runner(for: options.config).run(signals: signals) { await save(current) }
        return (ending, current)
    }

    /// Prints the errors of `config check`.
    private func isConfigurationValid() -> Bool {
        do {
            try ConfigCommand.Check.parse(Self.arguments(options.config)).run()
            return true
        } catch {
            Terminal.printError(PastedToken.redacting("edgenode: the configuration is invalid: \(error)"))
            return false
        }
    }

    private static func arguments(_ file: String?) -> [String] { file.map { ["--config", $0] } ?? [] }
}
