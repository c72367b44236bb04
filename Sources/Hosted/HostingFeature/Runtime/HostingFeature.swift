import HostingConfig
import HostingProblems
import NodeConfig
import NodeLogging
import NodeRuntime

/// Hosting: pushed images and published modules, with their replication, bundles and backups.
package struct HostingFeature: Feature {
    package static let problems = HostingProblems.sections

    package static var sections: [any AddedSection.Type] { HostingSections.all }

    package static func openHost(_ store: HostEnvironment) async throws -> (any ContentHost)? {
        try await HostedStore(store)
    }

    package init(resuming state: RestartState, output: LogOutput) {}

    package func start(serving: ServingComponents, over persistent: PersistentComponents) -> any NodePart {
        HostingPart(persistent)
    }
}
