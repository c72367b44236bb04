import ArgumentParser
import NodeCommands

/// Where the chart mounts its values and the operator's Secret.
struct HeadOfficePodOptions: ParsableArguments {
    @Option(help: ArgumentHelp("The chart's list of sites.", valueName: "file"))
    var values = "/run/values/values.json"
    @Option(help: ArgumentHelp("The directory of the Secret with the tokens.", valueName: "directory"))
    var secretDir = "/run/secrets/edgenode"
    @OptionGroup var configuration: ConfigurationOptions

    var tokenFiles: (ci: String, admin: String) { (secretDir + "/ci-token", secretDir + "/admin-token") }

    /// Runs `setup --converge` with the Secret's tokens.
    func setUp(_ wanted: SetupOptions? = nil) async throws {
        var setup = try SetupCommand.parse(["--converge", "--json"])
        setup.options = configuration
        if let wanted { setup.wanted = wanted }
        setup.wanted.tokenFile = tokenFiles.ci
        setup.wanted.adminTokenFile = tokenFiles.admin
        try await setup.run()
    }
}
