import ArgumentParser
import NodeRuntime

extension FleetFeature {
    package static let commands = [
        CommandEntry(SetupCommand.self, .fleet, "Set up a head office: a registry with TLS and tokens"),
        CommandEntry(SiteCommand.self, .fleet, "Add, replace and remove sites"),
        CommandEntry(RolloutCommand.self, .fleet, "Send a release to sites, and wait until it has arrived"),
        CommandEntry(FleetCommand.self, .fleet, "Show the state of every site"),
        CommandEntry(PackageCommand.self, .fleet),
    ]

    package static let kubernetesCommands: [any ParsableCommand.Type] = [
        PrepareHeadOfficeCommand.self, SyncHeadOfficeCommand.self, JoinSecretCommand.self,
    ]

    package static var headOffice: (any HeadOfficeAccess)? { HeadOfficeEnrollment() }
}
