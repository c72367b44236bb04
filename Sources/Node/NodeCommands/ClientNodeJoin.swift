import ClientJoin
import FoundationEssentials
import MachineClients
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeHealth
import NodeRuntime
import NodeTrust
import Routing
import Support

/// `edgenode join` with a client token: enrolls the machine, starts its node, and configures its clients.
struct ClientNodeJoin {
    /// The output of `--json`.
    private struct Summary: Encodable {
        let changed: Bool
        let dryRun: Bool
        let site: String
        /// Nil for the new key of a dry run.
        let key: String?
        let running: Bool
        /// False if the machine stays enrolled without an answer of the site.
        let confirmed: Bool
        let proxy: String?
        /// Nil if the clients were left alone.
        let clients: SetupReport?
    }

    let command: JoinCommand

    private var isDryRun: Bool { command.setup.dryRun }

    func run(_ token: ClientToken) async throws {
        let (before, file) = try command.options.load()
        let data = DataDirectory(before.node.dataDirectory)
        if isDryRun { try data.becomeOwner() } else { try data.enter() }
        if !isDryRun { try StoreHandover(before).recordOwner() }
        let running = data.isInUse ? try RunFile.read(from: data.runFile) : nil

        var options = ClientEnroller.Options()
        options.newKey = command.newKey
        options.isDryRun = isDryRun
        options.proxy = try chooseProxy(before)
        let enroller = try ClientEnroller(token, options: options, configuration: before)
        let outcome = try await enroller.enroll()
        let enrollment = outcome.enrollment
        describe(outcome, previous: before.clientEnrollment, isClone: enroller.isClone)
        let after =
            isDryRun ? try before.joining(enrollment) : try ConfigurationFile.load(file).parsed.configuration
        warn(about: after, outcome)

        let hasNewProxy = enrollment.proxy != before.savedProxy
        // A node that was started without systemd holds the store, so the service could not start beside it.
        let isService = SystemService.manages(file) && (running == nil || SystemService.isActive)
        let startsService = isService && (outcome.isNew || running == nil || !SystemService.isEnabled)
        if isDryRun {
            if startsService { say("would enable and start edgenode.service") }
        } else {
            if hasNewProxy, !outcome.isNew, let running {
                _ = try await NodeClient(running, in: data).reload()
            }
            if startsService, outcome.isNew {
                try SystemService.restart(for: file, afterJoining: data)
            } else if startsService {
                _ = try SystemService.start(for: file, restarts: false)
            }
        }
        let isRunning = running != nil || isService && !isDryRun
        if isRunning, !isDryRun {
            try await waitUntilServing(data, replacing: outcome.isNew ? running : nil, outcome)
            say("the node is running")
        }

        // Clients are checked with a pull through the node, except below another root.
        let canConfigure = isRunning || isDryRun || command.setup.root != nil
        var report: SetupReport?
        if canConfigure, !command.noConfigure {
            report = try await command.setup.configure(after.clientFacts, for: after)
        }
        let changed = outcome.isNew || hasNewProxy || startsService || report?.changed == true
        report?.lines.forEach(say)
        if !isRunning, !isDryRun { say("next: start the node with: edgenode run") }
        if !canConfigure, !command.noConfigure {
            say("then configure the clients with: sudo edgenode clients configure")
        }
        if report == nil, isDryRun || !changed {
            say(isDryRun ? "this was a dry run; nothing was changed" : "nothing changed")
        }
        if command.json {
            try Terminal.show(
                snakeCaseJSON: Summary(
                    changed: changed, dryRun: isDryRun, site: enrollment.profile.site,
                    key: isDryRun && outcome.isNew ? nil : enrollment.key, running: isRunning,
                    confirmed: outcome.unconfirmedReason == nil, proxy: enrollment.proxy?.origin,
                    clients: report))
        }
        if let failure = report?.failure { throw failure }
    }

    /// Returns the proxy that the enrollment is to have.
    private func chooseProxy(_ configuration: NodeConfiguration) throws -> SavedProxy? {
        let environment = ProcessInfo.processInfo.environment
        guard let url = command.proxy else {
            return SavedProxy(url: nil, environment: environment) ?? configuration.savedProxy
        }
        let chosen = SavedProxy(url: url, environment: environment)
        guard chosen != nil || url.isEmpty else {
            throw CommandFailure(
                .usage, "--proxy is invalid; use a URL such as http://proxy.corp.example:3128")
        }
        if configuration.upstream.proxy != nil {
            Terminal.printError(
                "warning: upstream.proxy takes precedence over --proxy; see edgenode config show")
        }
        return chosen
    }

    private func describe(_ outcome: ClientEnroller.Outcome, previous: ClientEnrollment?, isClone: Bool) {
        let enrollment = outcome.enrollment
        let site = enrollment.profile.site
        if isClone {
            say("the previous enrollment was made on another machine, so this one gets its own key")
        }
        if !outcome.isNew {
            say("this machine is already a client node of \(site); on a cloned machine, add --new-key")
        } else if isDryRun {
            say("would join \(site) as the client node \(enrollment.name), with a new key")
        } else {
            say("joined \(site) as the client node \(enrollment.name), with the key \(enrollment.key)")
        }
        guard enrollment.proxy != previous?.proxy else { return }
        if let proxy = enrollment.proxy {
            say("\(isDryRun ? "would save" : "saved") the proxy \(proxy.origin) for upstreams")
        } else {
            say("\(isDryRun ? "would remove" : "removed") the saved proxy")
        }
    }

    private func warn(about configuration: NodeConfiguration, _ outcome: ClientEnroller.Outcome) {
        var warnings = [outcome.unconfirmedReason].compactMap(\.self)
        warnings += SiteChecks(configuration).local.map {
            [$0.text, $0.remedy].compactMap(\.self).joined(separator: "; ")
        }
        let directory = configuration.node.dataDirectory
        let names = (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
        for name in names.sorted() where name.hasPrefix("left-cluster-") {
            warnings.append(
                "\(directory)/\(name) has the secrets of a cluster; move it off this machine, or delete it")
        }
        for warning in warnings { Terminal.printError("warning: \(warning)") }
    }

    /// With `--json`, standard output has nothing else.
    private func say(_ line: String) {
        if command.json { Terminal.printError(line) } else { Terminal.show(line) }
    }

    /// Waits until the node serves, and has the site's names if the site has answered.
    /// - Parameter previous: the run file from before the node's restart.
    private func waitUntilServing(
        _ data: DataDirectory, replacing previous: RunFile?, _ outcome: ClientEnroller.Outcome
    )
        async throws
    {
        var state = "the node has not restarted; restart it"
        let isServing = try await PeriodicTask.poll(every: .milliseconds(200), within: .seconds(60)) {
            guard let running = try RunFile.read(from: data.runFile), running != previous,
                let answer = try? await NodeClient(running, in: data).get(NameTable.path)
            else { return false }
            state = "the node has not got its site's names; run: sudo edgenode doctor"
            return outcome.unconfirmedReason != nil
                || (try? NameTable(parsing: answer.body))?.isComplete == true
        }
        guard isServing else { throw CommandFailure(.incomplete, "\(state)\nthen run this command again") }
    }
}
