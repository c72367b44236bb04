import FleetModel
import FleetPlan
import Gossip
import Logging
import PeerExchange
import Support
import Upstream

/// Keeps one uplink informed: reports, acts on the reply, and waits until there is a reason to report again.
struct UplinkSession: Sendable {
    let uplink: Uplink
    let reporter: Reporter
    var schedule = ReportSchedule()
    var poller = LongPoller()
    /// The reply to the last report, unless that failed.
    var reply: SyncReply?
    /// The count of `Reporter.requests` when the last report was written.
    var requests = 0
    var keptNames: Set<String>?
    var wasRelay = false
    /// The number of reports since the uplink may have needed the names in use.
    var reportsSinceChange = 0
    private var names: Set<String>?
    private var namesSent: ContinuousClock.Instant?
    private var contact = Reporter.Contact()
    private var outages = 0
    /// When to repeat each failed upload of a list.
    var returned: [String: ContinuousClock.Instant] = [:]

    init(_ uplink: Uplink, reporter: Reporter) {
        self.uplink = uplink
        self.reporter = reporter
    }

    var environment: FleetEnvironment { reporter.environment.value }
    var clock: FleetClock { environment.clock }
    var interval: Duration { environment.settings.interval }

    /// Runs until the task is cancelled.
    mutating func run() async {
        while !Task.isCancelled {
            let start = clock.now
            if let delay = await report() {
                let seen = requests
                _ = try? await reporter.requests.wait(within: delay, clock: clock.monotonic) { $0 != seen }
            } else {
                await waitForReason()
            }
            // Limits the rate if a fault makes every report cause another.
            try? await clock.monotonic.sleep(until: start + .milliseconds(50), tolerance: nil)
        }
        publish(nil)
    }

    /// - Returns: the delay before another attempt, or nil if the uplink has accepted the report.
    private mutating func report() async -> Duration? {
        var (next, delay) = (Reporter.Contact(), Duration?.none)
        do {
            if try await exchangeReport() == false { delay = .zero }
            outages = 0
        } catch let refusal as Uplink.Refusal where refusal.kind != .unavailable {
            if refusal.kind != .unsupported { next.refusal = "\(refusal)" }
            if refusal.kind == .unauthorized { environment.node.loginRefused() }
            delay = interval * (refusal.kind == .unsupported ? 20 : 1)
        } catch let error as WireError {
            next.refusal = "\(error)"
            delay = interval
        } catch {
            if Task.isCancelled { return .zero }
            next.outage = "\(error)"
            if uplink.parentURL != nil { environment.node.parentUnreachable() }
            delay = await outageDelay()
        }
        if next != Reporter.Contact() || delay ?? .zero > .zero {
            reply = nil
            reportsSinceChange = 0
            publish(nil)
        }
        if let refusal = next.refusal, contact.refusal == nil {
            reporter.logger.warning("the head office refuses this node's reports: \(refusal)")
        }
        contact = next
        reporter.record(next, with: uplink)
        // Names are polled unless the parent announces their changes, which it does again after an outage.
        if case .parent(let parent) = uplink, next.outage == nil {
            await environment.node.namesAnnounced(by: parent, version: namesVersion)
        }
        return delay
    }

    /// A site's labels and rollouts decide which names it sees.
    private var namesVersion: String? {
        reply?.session.map { "\($0.configuration) \(reply?.profileHash ?? []) \(rolledOutNames.hashValue)" }
    }

    /// The registries and private modules in the site's rollouts. Most revisions do not change them.
    private var rolledOutNames: Set<String> {
        let site = environment.site
        let contents = reporter.library.rollouts.filter { $0.targets(site) }.map(\.namedContent)
        let registries = contents.flatMap(\.imageReferences).map(\.repository.registry.text)
        let modules = contents.flatMap(\.files).filter(\.isPrivate).map { file in
            String(file.name.prefix { $0 != "@" })
        }
        return Set(registries + modules)
    }

    /// Backs off, except while a rollout waits for the link. The jitter spreads a fleet after a head office's restart.
    private mutating func outageDelay() async -> Duration {
        let isWaiting = await reporter.entries.values.contains {
            $0.isInProgress || $0.progress.state == .failed
        }
        let longest = isWaiting ? min(interval, .seconds(10)) : min(interval * 2, .seconds(300))
        defer { outages += 1 }
        return Backoff(initial: min(interval, .seconds(1)), maximum: longest).delay(doublings: outages)
            * Double.random(in: 0.75...1)
    }

    /// - Returns: false if the uplink needs another report at once, such as one with a higher sequence number.
    private mutating func exchangeReport() async throws -> Bool {
        requests = reporter.requests.value
        wasRelay = reporter.isRelay
        keptNames = environment.node.keeper.namesInUse.value
        if exchange(&names, with: reporter.agent.namesInUse) != names { reportsSinceChange = 0 }
        // The names are repeated at first if the uplink may be a relay, which passes on only the latest report.
        let repeats = reply?.session?.isRenewable == true ? 1 : 6
        let hasNames =
            reportsSinceChange < repeats || reportsSinceChange.isMultiple(of: 10)
            || namesSent.map { clock.now - $0 > interval * 1200 } ?? true
        let signed = await reporter.nextReport(namesInUse: hasNames ? names : nil)
        let neighbors = uplink.parentURL.map(reporter.neighborhood.nameListeners) ?? []
        let sender = environment
        let reply = try await uplink.send(signed, pollingFor: neighbors, sender)
        if uplink.parentURL != nil || sender.parents.isEmpty {
            sender.node.reported(withSettings: sender.appliedSettings)
        }
        await reporter.take(reply)
        if case .parent(let parent) = uplink { reporter.diagnostics.take(reply.diagnostics, from: parent) }
        guard reply.sequence <= signed.report.sequence else { return false }
        let hadSession = exchange(&self.reply, with: reply)?.session != nil
        // A parent that failed to protect the names gives no session, and one that gives the first may have released them.
        let lacksNames = hadSession ? reply.session == nil : reply.session != nil && !hasNames
        reportsSinceChange = lacksNames ? 0 : reportsSinceChange + 1
        if hasNames { namesSent = clock.now }
        schedule.record(signed.report, hasOffers: !reply.offers.isEmpty, at: clock.now)
        if let session = reply.session { poller.begin(session) }
        publish(isSpokenFor ? .shared : .polling)
        if contact.outage != nil {
            environment.node.cluster?.recheckNeighbors()
            reporter.agent.wake()
        }
        await reporter.returnLists(for: reply, to: uplink, &returned)
        try await reporter.fetchLists(in: reply, from: uplink)
        return hadSession || !lacksNames
    }

    enum Role { case polling, shared }

    /// Tells the neighbors, and the sessions with this node's other parents, what this session does.
    func publish(_ role: Role?) {
        guard let parent = uplink.parentURL else { return }
        let session = reply?.session.flatMap { role != nil && $0.isRenewable ? $0 : nil }
        reporter.neighborhood.set(
            reply?.profileHash == nil ? nil : session, isPolled: role == .polling, at: parent)
        reporter.replicating.update {
            $0[parent] = session?.isReplicated == true ? session?.configuration : nil
        }
        reporter.wake()
    }
}
