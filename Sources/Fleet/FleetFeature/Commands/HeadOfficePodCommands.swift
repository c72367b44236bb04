import ArgumentParser
import Certificates
import FleetHeadOffice
import FoundationEssentials
import Glibc
import HeadOfficeChart
import HeadOfficeSetup
import NodeCommands
import NodeConfig
import NodeEnvironment
import Support
import Workloads

struct PrepareHeadOfficeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "prepare-head-office",
        abstract: "Set up the pod of a head office before its node starts.",
        discussion: """
            Shares the CA and the node's key with a Kubernetes Secret, and runs `edgenode setup --converge`.

            EXAMPLE
              edgenode kubernetes prepare-head-office --keys-secret edgenode-keys --name hq.corp.example
            """)

    @Option(help: ArgumentHelp("The Secret in which the pods keep their keys.", valueName: "name"))
    var keysSecret: String
    @Option(help: ArgumentHelp("A pod's name. May be repeated.", valueName: "name")) var pod: [String] = []
    @Option(help: "The number of pods that store each push.") var replicas = 1
    @OptionGroup var wanted: SetupOptions
    @OptionGroup var paths: HeadOfficePodOptions

    func run() async throws {
        let (configuration, file) = try paths.configuration.load()
        let api = configuration.cluster.kubernetes
        guard !api.server.isEmpty else { throw CommandFailure(.usage, "this command runs only in a pod") }
        try DataDirectory(configuration.node.dataDirectory).enter()
        let keys = HeadOfficeKeys(
            secret: keysSecret, configuration: configuration,
            hosts: wanted.name.compactMap { HostName($0) } + configuration.https.names,
            permitted: pod.compactMap { NameConstraint($0) })
        try await KubernetesClient.with(api, timeout: .seconds(30)) { try await keys.synchronize(with: $0) }
        // Setup then adds only the hosted tables that the values lack, and nothing remains from a restored file.
        let setup = try SetupFile(beside: file)
        unlink(setup.path)
        try setup.create([])
        try await paths.setUp(wanted)
        guard var document = try setup.document() else { return }
        for table in document.tables("registry.hosted") + document.tables("go.hosted") {
            try document.set("replicas", to: .integer(.init(replicas)), in: table)
        }
        _ = try setup.update(to: document)
    }
}

struct SyncHeadOfficeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sync-head-office",
        abstract: "Keep applying the chart's sites and tokens to the head office in this pod.",
        discussion: """
            Adds and changes sites, but never removes one. `edgenode status` shows its problems.

            EXAMPLE
              edgenode kubernetes sync-head-office
            """)

    @Flag(help: "Only check that the first pass has ended, as the pod's startup probe does.") var probe =
        false
    @OptionGroup var paths: HeadOfficePodOptions

    func run() async throws {
        guard let report = HeadOfficeReport.file else {
            throw CommandFailure(.usage, "this command runs only in a pod of the chart's mode head-office")
        }
        if probe {
            guard access(report.path, F_OK) != 0 else { return }
            throw CommandFailure(
                .unavailable, "the values are not applied yet; see the log of the container sync")
        }
        // Process 1 ignores signals for which it has no handler.
        signal(SIGTERM) { _ in _exit(0) }
        var sync = HeadOfficeSync(try paths.configuration.load().configuration, paths: paths, report: report)
        await PeriodicTask.run(every: .seconds(2)) { await sync.pass() }
    }
}

struct JoinSecretCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join-secret",
        abstract: "Print the Secret with which a site in the head office's values joins.",
        discussion: """
            EXAMPLE
              edgenode kubernetes join-secret shop-oslo
            """)

    @Argument(help: "The site's name.") var site: String
    @Flag(help: "Print only the token, for `edgenode join -` on a machine without Kubernetes.") var token =
        false
    @OptionGroup var paths: HeadOfficePodOptions

    func run() async throws {
        guard let listed = try HeadOfficeValues(file: paths.values).sites.first(where: { $0.name == site })
        else {
            throw CommandFailure(
                .usage,
                "headOffice.sites has no site \(QuotedText(site)); a change of the values takes up to two minutes to reach the pod"
            )
        }
        let change = listed.change(secret: try listed.secret(in: paths.secretDir))
        guard let text = try await paths.configuration.loadForRunningNode().runningNode().sites(change).token
        else {
            throw CommandFailure(.software, "the node has issued no token")
        }
        guard !token else { return Terminal.show(text) }
        Terminal.show(
            """
            apiVersion: v1
            kind: Secret
            metadata:
              name: edgenode-join
            data:
              token: \(Data(text.utf8).base64EncodedString())
            """)
    }
}
