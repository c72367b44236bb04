import NodeConfig
import NodeEnvironment
import Problems
import Support

/// Everything that a node keeps in memory when it restarts itself (docs/architecture.md, "Restarts").
package struct RestartState: Codable, Sendable {
    /// The node's own settings for the next start.
    package struct Configuration: Codable, Sendable {
        package let texts: ConfigurationTexts
        /// The source of `[node]`, whose changes wait for the operator's restart even after a reload.
        package let nodeTexts: ConfigurationTexts

        package init(texts: ConfigurationTexts, nodeTexts: ConfigurationTexts) {
            self.texts = texts
            self.nodeTexts = nodeTexts
        }

        /// Blocks.
        package func load() throws(ConfigurationError) -> NodeConfiguration {
            var configuration = try texts.parse().configuration
            if nodeTexts != texts { configuration.node = try nodeTexts.parse().configuration.node }
            return configuration.withStoredNames()
        }
    }

    /// The state of `kubernetes run-node`.
    package struct Pod: Codable, Sendable {
        /// The descriptor that holds the `TakeoverLock`, or nil if another pod has taken over.
        package var lock: Int32?
        /// The files with which the pod has served.
        package var files: LastGoodConfiguration.Files?

        package init(lock: Int32? = nil, files: LastGoodConfiguration.Files? = nil) {
            self.lock = lock
            self.files = files
        }
    }

    /// Nil reads the files.
    package var configuration: Configuration?
    /// Why a new cluster membership could not be saved.
    package var joinFailure: String?
    package var alarms: [ProblemRegistry.Alarm] = []
    package var log: [String]?
    package var pod: Pod?
    /// The JSON from which the state was read, which also has the features' fields.
    private var source: [UInt8]?
    private var added: [any Encodable & Sendable] = []

    private enum CodingKeys: CodingKey { case configuration, joinFailure, alarms, log, pod }

    package init(
        configuration: Configuration? = nil, alarms: [ProblemRegistry.Alarm] = [], log: [String]? = nil,
        pod: Pod? = nil
    ) {
        self.configuration = configuration
        self.alarms = alarms
        self.log = log
        self.pod = pod
    }

    /// Returns the state of a process that has restarted, and otherwise an empty one. Call it once.
    package static func take() throws -> RestartState {
        guard let source = ProcessRestart.takeState() else { return RestartState() }
        var state = try JSONCoding.decode(RestartState.self, from: source)
        state.source = source
        return state
    }

    /// Returns a feature's fields, or nil unless the process has restarted itself.
    package func fields<Fields: Decodable>(_: Fields.Type) throws -> Fields? {
        try source.map { try JSONCoding.decode(Fields.self, from: $0) }
    }

    /// Keeps a feature's fields beside those of the cache.
    package mutating func add(_ fields: some Encodable & Sendable) { added.append(fields) }

    private struct Fields: Encodable {
        let all: [any Encodable]

        func encode(to encoder: any Encoder) throws {
            for fields in all { try fields.encode(to: encoder) }
        }
    }

    /// Starts the program again with this state.
    package func restart() throws -> Never {
        try ProcessRestart.execute(
            passing: Fields(all: [self] + added), keeping: [pod?.lock].compactMap(\.self))
    }
}
