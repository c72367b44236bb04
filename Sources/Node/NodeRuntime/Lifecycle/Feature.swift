import ArgumentParser
import NodeConfig
import NodeLogging
import Problems
import StatusModel
import StatusReport
import Support
import Synchronization

/// A layer above the cache: hosting or the fleet (docs/architecture.md, "The three layers").
///
/// The static members describe what the layer adds to the program. An instance lasts from one start of the node to its
/// stop. A feature implements only what it needs.
package protocol Feature: Sendable {
    static var commands: [CommandEntry] { get }

    /// The tables that the feature adds to the configuration.
    static var sections: [any AddedSection.Type] { get }

    static var problems: [ProblemCatalog.Section] { get }

    /// Further subcommands of `edgenode kubernetes`.
    static var kubernetesCommands: [any ParsableCommand.Type] { get }

    /// Nil unless the feature can enroll a node at a head office.
    static var headOffice: (any HeadOfficeAccess)? { get }

    /// The type of the field `site` in a node's status.
    static var siteStatus: (any SiteStatus.Type)? { get }

    /// Returns the feature's metrics with every series present, for the metrics reference.
    static func exampleMetrics() throws -> [any Metric]

    /// Returns the settings that are valid but have no effect, for `edgenode config check`. Blocks.
    static func warnings(about configuration: NodeConfiguration) -> [Problem]

    /// Returns what the feature adds to one step of `edgenode doctor`.
    static func findings(at step: Doctor.Step, of doctor: Doctor) async throws -> [Finding]

    /// Asks a running node for the client nodes that report to its cluster. Returns nil if there are none.
    static func clientNodes(of client: NodeClient) async -> ClientNodeListing?

    /// Opens the content that the feature keeps in the store, for a node or for a command that runs without one.
    static func openHost(_ store: HostEnvironment) async throws -> (any ContentHost)?

    /// - Parameter state: what the process has kept if it has restarted itself.
    init(resuming state: RestartState, output: LogOutput) throws

    /// Changes the configuration with which the node starts. The store is not open yet. Blocks.
    mutating func adjust(_ configuration: inout NodeConfiguration)

    /// Returns the feature's share of the node, which is not listening yet.
    func start(serving: ServingComponents, over persistent: PersistentComponents) async throws -> any NodePart

    /// Undoes an adjustment that may have kept the node from starting. Returns whether another start may succeed.
    func revert(afterFailedStart error: any Error) -> Bool

    /// Adds what the feature needs after the process has restarted itself.
    func save(to state: inout RestartState)
}

extension Feature {
    package static var sections: [any AddedSection.Type] { [] }
    package static var kubernetesCommands: [any ParsableCommand.Type] { [] }
    package static var headOffice: (any HeadOfficeAccess)? { nil }
    package static var siteStatus: (any SiteStatus.Type)? { nil }
    package static func exampleMetrics() throws -> [any Metric] { [] }
    package static func warnings(about configuration: NodeConfiguration) -> [Problem] { [] }
    package static func findings(at step: Doctor.Step, of doctor: Doctor) async throws -> [Finding] { [] }
    package static func clientNodes(of client: NodeClient) async -> ClientNodeListing? { nil }
    package static func openHost(_ store: HostEnvironment) async throws -> (any ContentHost)? { nil }
    package mutating func adjust(_ configuration: inout NodeConfiguration) {}
    package func revert(afterFailedStart error: any Error) -> Bool { false }
    package func save(to state: inout RestartState) {}
}

/// The features of this program.
package enum Features {
    private static let installed = Mutex<[any Feature.Type]>([])

    /// From the lowest layer up.
    package static var all: [any Feature.Type] { installed.withLock { $0 } }

    /// Call it once, before anything reads a configuration or parses a command.
    package static func install(_ features: [any Feature.Type]) {
        installed.withLock { $0 = features }
        SectionList.installed = SectionList(features.flatMap { $0.sections })
        ProblemCatalog.install(features.flatMap { $0.problems })
        NodeClient.decodeSites(as: features.compactMap { $0.siteStatus }.first)
    }

    package static func findings(at step: Doctor.Step, of doctor: Doctor) async throws -> [Finding] {
        var findings: [Finding] = []
        for feature in all { findings += try await feature.findings(at: step, of: doctor) }
        return findings
    }

    /// Returns nil if no feature keeps content in the store.
    package static func openHost(_ store: HostEnvironment) async throws -> (any ContentHost)? {
        for feature in all {
            if let host = try await feature.openHost(store) { return host }
        }
        return nil
    }
}
