import ClientConfig
import ClientProxy
import Glibc
import Logging
import NodeConfig
import Problems
import Support

/// The node's side of its own machine's clients. It reports their problems, and writes `setup.json`, upon which systemd
/// runs `edgenode clients update`. It writes nothing unless the clients are configured.
package struct SetupPublisher {
    private static let pollInterval = Duration.seconds(2)
    /// While a problem lasts, the file is written this often, so that the update notices a repair.
    private static let retryInterval = Duration.seconds(300)
    /// The same until an update has taken the suspects. systemd misses a change of the file while an update runs.
    private static let suspectInterval = Duration.seconds(6)
    private static let source = ProblemSource.node("local clients")

    private let dataDirectory: String
    private let logger: Logger
    private var published: SetupFacts?
    private var publishedAt = ContinuousClock.now
    private var reportedCount = 0
    /// False once a poll has found that the clients are not configured.
    private var isConfigured = true

    private init(dataDirectory: String, logger: Logger) {
        self.dataDirectory = dataDirectory
        self.logger = logger
    }

    /// Runs until the task is cancelled.
    /// - Parameters:
    ///   - changes: increases when the configuration has changed, which starts the next poll at once.
    ///   - rolloutRegistries: returns the registries of the active rollouts.
    ///   - hasSuspects: returns whether pulls keep failing, so that the update should try the clients' own routes.
    ///   - hasOutage: returns whether the node or its site cannot reach an upstream.
    package static func run(
        logger: Logger, changes: Watched<Int>, configuration: @Sendable () -> NodeConfiguration,
        rolloutRegistries: @Sendable () -> Set<String>, hasSuspects: @Sendable () -> Bool,
        hasOutage: @Sendable () -> Bool
    ) async {
        var publisher = SetupPublisher(dataDirectory: configuration().node.dataDirectory, logger: logger)
        let resultFile = "\(publisher.dataDirectory)/\(SetupResult.fileName)"
        await PeriodicTask.run {
            let seen = changes.value
            do { try await publisher.poll(configuration(), rolloutRegistries, hasSuspects()) } catch {
                logger.problems.set(Problem(.localClientsOutdated, ["reason": "\(error)"]), for: source)
            }
            if publisher.isConfigured {
                if hasOutage() { try? await StateFile.onThread(HostsSignals.reportOutage) }
                _ = try? await changes.wait(within: PeriodicTask.timeout(pollInterval)) { $0 != seen }
                return Duration.zero
            }
            return await FilePoller.wait { access(resultFile, F_OK) == 0 } ? .zero : nil
        }
    }

    /// Writes `setup.json` without waiting for the next poll, which also reports a failure.
    package static func publishNow(_ configuration: NodeConfiguration) async {
        let directory = configuration.node.dataDirectory
        guard !configuration.lacksHeadOfficeNames else { return }
        try? await StateFile.onThread {
            let saved = try SetupFacts.read(from: directory)
            var facts = SetupFacts(configuration.clientFacts, of: configuration)
            facts.rolloutRegistries = saved?.rolloutRegistries
            guard try SetupResult.read(from: directory) != nil, saved != facts else { return }
            try StateFile("\(directory)/\(SetupFacts.fileName)").write(try JSONCoding.encode(facts))
        }
    }

    private mutating func poll(
        _ configuration: NodeConfiguration, _ rolloutRegistries: () -> Set<String>, _ hasSuspects: Bool
    )
        async throws
    {
        let directory = dataDirectory
        isConfigured = true
        let state = try await StateFile.onThread {
            try SetupResult.read(from: directory).map {
                (all: $0.entries.count, current: try $0.currentProblems())
            }
        }
        guard let state else {
            isConfigured = false
            published = nil
            return logger.problems.set([], for: Self.source)
        }
        // A daemon has restarted, and its pulls can now be checked.
        let hasRestarted = state.current.count < min(state.all, reportedCount)
        reportedCount = state.current.count
        let age = ContinuousClock.now - publishedAt
        let isDue = state.all > 0 && age >= Self.retryInterval || hasSuspects && age >= Self.suspectInterval
        if !configuration.lacksHeadOfficeNames {
            var facts = SetupFacts(configuration.clientFacts, of: configuration)
            let used = rolloutRegistries().intersection(facts.registries.map(\.text))
            facts.rolloutRegistries = used.isEmpty ? nil : used.sorted()
            if facts != published || hasRestarted || isDue {
                try await StateFile("\(directory)/\(SetupFacts.fileName)").save(json: facts)
                published = facts
                publishedAt = .now
            }
        }
        logger.problems.set(state.current, for: Self.source)
    }
}
