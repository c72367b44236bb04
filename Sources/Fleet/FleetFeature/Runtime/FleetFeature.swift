import FleetConfig
import FleetHeadOffice
import FleetPlan
import FleetProblems
import FleetSite
import FleetSiteJoin
import HeadOfficeSetup
import NodeConfig
import NodeEnvironment
import NodeLogging
import NodeRuntime
import NodeTrust
import PullThrough

/// The fleet: head offices, enrolled sites and rollouts.
package struct FleetFeature: Feature {
    package static let problems = FleetProblems.sections

    private struct KeptState: Codable, Sendable { var settings: SettingsPlan? }

    package static var sections: [any AddedSection.Type] { [FleetSettings.self] }

    private let settings: SettingsStore
    private let output: LogOutput
    /// Nil until the node has entered its data directory.
    private var records: SiteRecords?

    package init(resuming state: RestartState, output: LogOutput) throws {
        self.output = output
        settings = SettingsStore(
            resuming: try state.fields(KeptState.self)?.settings, logger: output.logger("node"))
    }

    /// Adds the head office's settings.
    package mutating func adjust(_ configuration: inout NodeConfiguration) {
        let records = records(for: configuration)
        self.records = records
        var rollouts: SettingsLayer?
        do { rollouts = try records.settingsLayer() } catch {
            // The site's service tries them again, and reports the problem.
            output.logger("node").error("the settings of a rollout are invalid and are ignored: \(error)")
        }
        configuration = settings.starting(configuration, rollouts: rollouts)
        _ = configuration.limits.fitOpenFiles()
        if configuration.mode.site != .absent { output.configure(configuration.log) }
    }

    /// Blocks.
    private func records(for configuration: NodeConfiguration) -> SiteRecords {
        let folder = DataDirectory(configuration.node.dataDirectory)
        return records ?? SiteRecords(directory: folder.fleet, logger: output.logger("fleet"))
    }

    package func start(serving: ServingComponents, over persistent: PersistentComponents) async throws
        -> any NodePart
    {
        let configuration = serving.configuration
        let logger = output.logger("fleet")
        let sites = await InventoryStore(
            directory: DataDirectory(configuration.node.dataDirectory).fleet, logger: logger)
        await FleetPart.admit(sites, to: serving)
        return try await FileBytes.onThread {
            FleetPart(serving, sites: sites, settings: settings, records: records(for: configuration))
        }
    }

    package func revert(afterFailedStart error: any Error) -> Bool {
        settings.revert(afterFailedStart: error)
    }

    package func save(to state: inout RestartState) { state.add(KeptState(settings: settings.plan)) }
}
