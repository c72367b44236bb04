import ArgumentParser
import NodeRuntime

extension FleetFeature {
    package static let commands = [
        CommandEntry(SetupCommand.self, .setup, 20, "Set up a head office: a registry with TLS and tokens"),
        CommandEntry(SiteCommand.self, .sites, 20, "Add, replace and remove sites"),
        CommandEntry(
            RolloutCommand.self, .sites, 40, "Send a release to sites, and wait until it has arrived"),
        CommandEntry(FleetCommand.self, .sites, 50, "Show the state of every site"),
        CommandEntry(PackageCommand.self, .sites, 80),
    ]

    package static let kubernetesCommands: [any ParsableCommand.Type] = [
        PrepareHeadOfficeCommand.self, SyncHeadOfficeCommand.self, JoinSecretCommand.self,
    ]

    package static var headOffice: (any HeadOfficeAccess)? { HeadOfficeEnrollment() }
}
