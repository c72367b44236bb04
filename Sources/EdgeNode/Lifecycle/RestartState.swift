import FleetPlan
import NodeConfig
import NodeEnvironment
import Problems
import Support

/// Everything that a node keeps in memory when it restarts itself (docs/architecture.md, "Restarts").
struct RestartState: Codable, Sendable {
    /// The node's own settings for the next start.
    struct Configuration: Codable, Sendable {
        let texts: ConfigurationTexts
        /// The source of `[node]`, whose changes wait for the operator's restart even after a reload.
        let nodeTexts: ConfigurationTexts

        /// Blocks.
        func load() throws(ConfigurationError) -> NodeConfiguration {
            var configuration = try texts.parse().configuration
            if nodeTexts != texts { configuration.node = try nodeTexts.parse().configuration.node }
            return configuration.withStoredNames()
        }
    }

    /// The state of `kubernetes run-node`.
    struct Pod: Codable, Sendable {
        /// The descriptor that holds the `TakeoverLock`, or nil if another pod has taken over.
        var lock: Int32?
        /// The files with which the pod has served.
        var files: LastGoodConfiguration.Files?
    }

    /// Nil reads the files.
    var configuration: Configuration?
    var settings: SettingsPlan?
    /// Why a new cluster membership could not be saved.
    var joinFailure: String?
    var alarms: [ProblemRegistry.Alarm] = []
    var log: [String]?
    var pod: Pod?

    /// Returns the state of a process that has restarted, and otherwise an empty one. Call it once.
    static func take() throws -> RestartState { try ProcessRestart.takeState(Self.self) ?? RestartState() }

    /// Starts the program again with this state.
    func restart() throws -> Never {
        try ProcessRestart.execute(passing: self, keeping: [pod?.lock].compactMap(\.self))
    }
}
