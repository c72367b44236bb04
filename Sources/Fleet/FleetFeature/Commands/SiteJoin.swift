import Certificates
import ClientJoin
import FleetSiteJoin
import FoundationEssentials
import NodeCluster
import NodeCommands
import NodeConfig
import NodeEnvironment
import NodeHealth
import NodeRuntime
import NodeTrust
import Routing
import Support
import Upstream

/// `edgenode join` with a site token: enrolls the node, starts it if needed, and reports what has changed.
struct SiteJoin {
    /// The output of `--json`.
    private struct Summary: Encodable {
        let changed: Bool
        let site: String
        let key: String
        let running: Bool
        /// False if the node stays enrolled without an answer of the head office.
        let confirmed: Bool
        let proxy: String?
        /// Nil with the operator's own certificate.
        let pin: String?
        let clientUrl: String?
        let clientCommand: String?
    }

    let command: JoinOptions

    func run(_ token: SiteToken) async throws {
        let (loaded, file) = try ConfigurationOptions(config: command.config).load()
        try loaded.checkIsNoClientNode()
        var before = loaded
        let data = DataDirectory(before.node.dataDirectory)
        try data.enter()
        try StoreHandover(before).recordOwner()
        let running = data.isInUse ? try RunFile.read(from: data.runFile) : nil
        let previousAuthority = before.tlsDirectory.authority
        // An interrupted join may not have written the head office's CA. A lasting failure is reported below.
        try? before.installSiteFiles()

        var options = SiteEnroller.Options()
        options.site = command.site
        options.newKey = command.newKey
        options.proxy = try chooseProxy(for: token, in: &before)
        let enroller = try SiteEnroller(token, options: options, configuration: before)
        let outcome = try await enroller.enroll()
        var isConfirmed = true
        if case .unconfirmed(let reason) = outcome.change {
            // A proxy is saved only after it has worked.
            if command.proxy != nil, options.proxy != outcome.enrollment.proxy {
                throw CommandFailure(.unavailable, reason)
            }
            Terminal.printError("warning: \(reason)")
            isConfirmed = false
        }
        describe(outcome, previous: before.enrollment, isClone: enroller.isClone)

        let isNew = outcome.change == .joined
        let after = try ConfigurationFile.load(file).parsed.configuration
        try after.installSiteFiles(extendingAuthority: isNew)
        for finding in SiteChecks(after).local + EnrollmentChecks(after).local {
            Terminal.printError(
                "warning: " + [finding.text, finding.remedy].compactMap(\.self).joined(separator: "; "))
        }
        if after.sealingEnrollment != nil, !after.directRoutes.isEmpty, let parent = after.parents.first {
            say(
                "the node pulls through the regional parent \(parent.name); if that is the head office, remove upstream.parent"
            )
        }
        after.warnIfAuthorityDiffers(from: previousAuthority)

        if outcome.change == .connection, let running { _ = try await NodeClient(running, in: data).reload() }
        // A node that was started without systemd holds the store, so the service could not start beside it.
        let isService = SystemService.manages(file) && (isNew || running == nil || SystemService.isActive)
        let startsService = isService && (isNew || running == nil || !SystemService.isEnabled)
        if startsService, isNew {
            try SystemService.restart(for: file, afterJoining: data)
        } else if startsService {
            _ = try SystemService.start(for: file, restarts: false)
        }
        let isRunning = isService || running != nil
        if isRunning, isConfirmed {
            // The node needs up to two minutes to give up a distributed proxy that does not work.
            let timeout = Duration.seconds(isNew && after.withoutDistributedProxy() != nil ? 180 : 60)
            try await waitUntilServing(data, replacing: isNew ? running : nil, within: timeout)
            if let reason = SavedSettings.read(for: after).failure?.reason,
                reason != SavedSettings.Failure.interrupted
            {
                Terminal.printError(
                    "warning: the node runs without the head office's latest settings: \(reason); "
                        + "correct them with edgenode site config at the head office")
            }
        }
        let changed = isNew || outcome.change == .connection || startsService
        say(isRunning ? "the node is running" : "next: start the node with: edgenode run")
        if !changed { say("nothing changed") }

        guard command.json else { return try after.siteClientInstructions().forEach(Terminal.show) }
        let pin = after.tls == nil ? try after.servedCertificate?.publicKey.pin : nil
        let url = after.secureOrigin.map { "\($0)/client-config" }
        let curlOptions = pin.map { "-fsSk --pinnedpubkey \($0)" } ?? "-fsS"
        try Terminal.show(
            snakeCaseJSON: Summary(
                changed: changed, site: outcome.enrollment.profile.site.name, key: outcome.enrollment.key,
                running: isRunning, confirmed: isConfirmed, proxy: outcome.enrollment.proxy?.origin, pin: pin,
                clientUrl: url, clientCommand: url.map { "curl \(curlOptions) \($0) | sudo sh" }))
    }

    /// Applies `--proxy` to the configuration, and returns the proxy that the enrollment is to have.
    private func chooseProxy(for token: SiteToken, in configuration: inout NodeConfiguration) throws
        -> SavedProxy?
    {
        // A member does not follow its machine's route, so the join must work without it.
        configuration.follow(nil)
        let environment = ProcessInfo.processInfo.environment
        let saved = configuration.enrollment?.proxy
        let isSameSite = configuration.siteProfile.map { token.isTagged(siteID: $0.site.id) } ?? false
        let lasting = isSameSite ? configuration : configuration.withoutDistributedProxy() ?? configuration
        guard let url = command.proxy else {
            let office = try UpstreamURL(parsing: token.url).origin
            guard lasting.upstream.proxy == nil,
                let own = SavedProxy(url: nil, environment: environment),
                own.proxy(exceptions: configuration.upstream.noProxy)?.serves(office) == true
            else { return saved }
            return own
        }
        let chosen = SavedProxy(url: url, environment: environment)
        guard chosen != nil || url.isEmpty else {
            throw CommandFailure(
                .usage, "--proxy is invalid; use a URL such as http://proxy.corp.example:3128")
        }
        if lasting.upstream.proxy != nil {
            Terminal.printError(
                "warning: upstream.proxy takes precedence over --proxy; see edgenode config show")
        }
        configuration.upstream.systemProxies = []
        if let chosen { configuration.upstream.addDefault(chosen) }
        return chosen
    }

    private func describe(_ outcome: SiteEnroller.Outcome, previous: SiteEnrollment?, isClone: Bool) {
        let enrollment = outcome.enrollment
        let record = enrollment.profile.site
        if isClone {
            say("the previous enrollment was made on another machine, so this one gets its own key")
        }
        say(
            outcome.change == .joined
                ? "joined the site \(record.name) with the key \(enrollment.key)"
                : "this node has already joined the site \(record.name); on a cloned machine, add --new-key")
        if enrollment.proxy != previous?.proxy {
            say(
                enrollment.proxy.map { "saved the proxy \($0.origin) for the node" }
                    ?? "removed the saved proxy")
        } else if outcome.change == .connection {
            say("saved the token's URL and CA of the head office")
        }
        if let site = command.site, site != record.name {
            Terminal.printError("warning: --site has no effect, because the token is for one site")
        }
        guard let previous, previous.key != enrollment.key,
            previous.profile.site.name != record.name
                || record.nodes.contains(where: { $0.key == previous.key })
        else { return }
        say(
            "unless this machine is a clone, remove its previous key at the head office: "
                + "sudo edgenode site remove \(previous.profile.site.name) --node \(previous.key)")
    }

    /// With `--json`, standard output has nothing else.
    private func say(_ line: String) {
        if command.json { Terminal.printError(line) } else { Terminal.show(line) }
    }

    /// Waits until the node has the head office's names, without which the client script would be incomplete.
    /// - Parameter previous: the run file from before the node's restart.
    private func waitUntilServing(
        _ data: DataDirectory, replacing previous: RunFile?, within timeout: Duration
    ) async throws {
        var state = "the node has not restarted; restart it"
        let isServing = try await PeriodicTask.poll(every: .milliseconds(200), within: timeout) {
            guard let running = try RunFile.read(from: data.runFile), running != previous,
                let answer = try? await NodeClient(running, in: data).get(NameTable.path)
            else { return false }
            state = "the node has not reached its parent; run: sudo edgenode doctor"
            return (try? NameTable(parsing: answer.body))?.isComplete == true
        }
        if isServing { return }
        throw CommandFailure(
            .incomplete, "\(state)\nafter that, `sudo edgenode tls show` prints the command for the clients")
    }
}
