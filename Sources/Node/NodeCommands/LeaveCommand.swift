import ArgumentParser
import Glibc
import MachineClients
import NodeCluster
import NodeConfig
import NodeEnvironment
import Support

struct LeaveCommand: AsyncParsableCommand {
    /// The output of `--json`.
    private struct Summary: Encodable {
        let changed: Bool
        let site: String?
        /// Nil if the clients were left alone.
        let clients: SetupReport?
    }

    static let configuration = CommandConfiguration(
        commandName: "leave", abstract: "Stop being a client node, and restore this machine's clients.",
        discussion: """
            The command undoes `edgenode join` with a client token. It restores the clients' settings, stops and \
            disables the service, and deletes the enrollment and the node's key. It also disables the runners, \
            which exit once their current program has ended. It needs no network, and stops no container. The site lists the machine until you remove it there.

            EXAMPLES
              sudo edgenode leave
            """)

    @Flag(help: "Print one JSON object.") var json = false
    @Option(help: ClientSetupOptions.rootHelp, completion: .directory) var root: String?
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let (configuration, file) = try options.load()
        let data = DataDirectory(configuration.node.dataDirectory)
        guard configuration.mode.isClientNode else {
            try checkIsNoMember(configuration, data)
            say("this machine is not a client node; nothing changed")
            if json { try Terminal.show(snakeCaseJSON: Summary(changed: false, site: nil, clients: nil)) }
            return
        }
        // Only root can have configured the machine's clients.
        let restores = geteuid() == 0 || root != nil
        let report = restores ? try await ClientSetup(root: root ?? "/").restore(isDryRun: false) : nil
        if let report, report.changed { report.lines.forEach(say) }
        // Clients that still use the node need its enrollment.
        if let failure = report?.failure { throw failure }

        if try SystemService.stop(for: file) { say("stopped and disabled edgenode.service") }
        if try SystemService.disableRunners(for: file) {
            say(
                "disabled the runners; after another join, run: sudo systemctl enable --now edgenode-run@NAME"
            )
        }
        try data.enter()
        try StoreHandover(configuration).recordOwner()
        try IdentityFiles(data).removeClientEnrollment()
        // A node with a store but no key would warn that its key was lost.
        _ = try? data.loadOrCreateKey()
        let enrollment = configuration.clientEnrollment
        say("left \(enrollment?.profile.site ?? "the site"), and deleted this machine's key and login")
        if let enrollment {
            say("to remove it from the site's list too, run \(Self.removal(of: enrollment))")
        }
        if json {
            try Terminal.show(
                snakeCaseJSON: Summary(changed: true, site: enrollment?.profile.site, clients: report))
        }
    }

    private func checkIsNoMember(_ configuration: NodeConfiguration, _ data: DataDirectory) throws {
        guard access(data.path, X_OK) == 0 || errno != EACCES else {
            throw CommandFailure(.noPermission, "cannot read \(data.path); run this with sudo")
        }
        guard configuration.mode.isEnrolled || configuration.isClusterMember else { return }
        let removal =
            configuration.mode.isEnrolled
            ? "run `edgenode site remove` at the head office" : "run `edgenode cluster leave`"
        throw CommandFailure(
            .configuration,
            "this machine is a member, not a client node; to remove it, \(removal); to restore its clients, run: "
                + "sudo edgenode clients restore")
    }

    private static func removal(of enrollment: ClientEnrollment) -> String {
        let profile = enrollment.profile
        guard profile.isEnrolledSite else {
            return "where the cluster's root key is: sudo edgenode cluster revoke \(enrollment.name)"
        }
        return "at the head office: sudo edgenode site remove \(profile.site) --node \(enrollment.name)"
    }

    /// With `--json`, standard output has nothing else.
    private func say(_ line: String) {
        if json { Terminal.printError(line) } else { Terminal.show(line) }
    }
}
