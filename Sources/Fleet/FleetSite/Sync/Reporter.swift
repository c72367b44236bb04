import Bandwidth
import FleetModel
import FleetPlan
import Gossip
import Logging
import PeerExchange
import Support
import Upstream
import Workloads

/// Reports to each uplink, at every interval and soon after a change, and fetches the lists that the replies offer.
actor Reporter {
    /// The outcome of the last report to a parent.
    struct Contact: Sendable, Equatable {
        /// Nil if the parent responded at all.
        var outage: String?
        /// Why a parent that has the endpoint did not take the report.
        var refusal: String?
    }

    /// A list that was offered but not accepted.
    private struct Rejection {
        let serial: UInt64
        let reason: String
        let retry: ContinuousClock.Instant
    }

    nonisolated let contacts = Watched<[Upstream: Contact]>([:])
    /// The uplinks to which a report has been sent, with any outcome.
    nonisolated let attempted = Watched<Set<Uplink>>([])
    private let key: NodeKey
    private let clock: FleetClock
    private let library: RolloutLibrary
    private let agent: SiteAgent
    private let table: Watched<FleetTable>
    private let environment: Watched<FleetEnvironment>
    private let logger: Logger
    private var sequence: UInt64
    private let process = UInt64.random(in: 0...UInt64.max)
    private let machine = LocalMachine.identity()
    private var rejections: [String: Rejection] = [:]

    init(
        _ library: RolloutLibrary, agent: SiteAgent, table: Watched<FleetTable>,
        _ environment: Watched<FleetEnvironment>, logger: Logger
    ) {
        key = environment.value.node.key
        clock = environment.value.clock
        sequence = UInt64(clamping: clock.milliseconds)
        self.library = library
        self.agent = agent
        self.table = table
        self.environment = environment
        self.logger = logger
    }

    /// Accepts a list from any source if its signer is trusted and it is the newest.
    @discardableResult
    nonisolated func accept(_ signed: SignedRollout) async throws -> Bool {
        guard signed.signer == key.id || environment.value.trusts(signed.signer) else {
            throw RolloutLibrary.Refusal(
                description:
                    "the signer is not trusted: set fleet.trusted_keys = [\"\(signed.signer)\"] on this node"
                    + (environment.value.node.cluster == nil
                        ? "" : ", or grant the signer the cluster role rollout"))
        }
        return try await library.add(signed)
    }

    /// Lets rejected lists be fetched again, because the configuration has changed.
    func forgetRejections() { rejections = [:] }

    /// Why lists that were offered are not accepted, by name.
    var rejectionReasons: [String: String] { rejections.mapValues(\.reason) }

    /// The entries of this node's report.
    var entries: [String: NodeReport.Entry] {
        agent.progress.value.report(
            on: library.lists.value.values.map { ($0.rollout, $0.signer == key.id) },
            rejections: rejections.mapValues {
                NodeReport.Entry(serial: $0.serial, RolloutProgress(.failed, $0.reason))
            })
    }

    private var interval: Duration { environment.value.settings.interval }
    private var keptNames: Set<String>? { environment.value.node.keeper.namesInUse.value }

    func run(health: @escaping @Sendable () async -> NodeReport.Health) async {
        var loops: [Uplink: Task<Void, Never>] = [:]
        await PeriodicTask.run(clock: clock.monotonic) {
            let uplinks = Uplink.all(in: environment.value)
            if uplinks.isEmpty { synchronizeClock(with: nil) }
            for (uplink, loop) in loops where !uplinks.contains(uplink) {
                loop.cancel()
                loops[uplink] = nil
                if case .parent(let parent) = uplink { contacts.update { $0[parent] = nil } }
            }
            for uplink in uplinks where loops[uplink] == nil {
                // As a client's traffic, reports would keep pausing the downloads that they report on.
                loops[uplink] = Flow.$isPrefetch.withValue(true) { Task { await loop(uplink, health) } }
            }
            return min(interval, .seconds(2))
        }
        for loop in loops.values { loop.cancel() }
    }

    private func loop(_ uplink: Uplink, _ health: @Sendable () async -> NodeReport.Health) async {
        var forwarded: [NodeID: UInt64] = [:]
        var returned: [String: ContinuousClock.Instant] = [:]
        var last = Contact()
        var (names, reportsSinceChange) = (Set<String>?.none, 0)
        while !Task.isCancelled {
            let (current, figures) = (environment.value, await health())
            var report = NodeReport(
                name: current.name, site: current.site, interval: current.settings.interval)
            sequence += 1
            report.sequence = sequence
            report.health = figures
            report.rollouts = entries
            report.origin = origin(current)
            report.isRelay = !table.value.rows.isEmpty
            if exchange(&names, with: agent.namesInUse) != names { reportsSinceChange = 0 }
            // The list is repeated now and then, because a relay passes on only the latest report.
            if reportsSinceChange < 6 || reportsSinceChange.isMultiple(of: 10) {
                report.namesInUse = names.map { NamesInUse($0) }
            }
            var (contact, pause, isUrgent) = (Contact(), current.settings.interval, false)
            do {
                let reply = try await send(SignedReport(report, key: key), to: uplink)
                synchronizeClock(with: reply.time)
                if let hash = reply.profileHash, current.profileHash != nil {
                    current.node.profileOffered(hash)
                }
                reportsSinceChange += 1
                isUrgent = reply.sequence > sequence
                sequence = max(sequence, reply.sequence)
                if last.outage != nil { agent.wake() }
                await returnLists(for: reply, to: uplink, &returned)
                try await waitForProfile(in: reply)
                try await fetchLists(reply.offers, from: uplink)
                try await forward(to: uplink, &forwarded)
            } catch let refusal as Uplink.Refusal where refusal.kind != .unavailable {
                if refusal.kind == .unsupported { pause *= 20 } else { contact.refusal = "\(refusal)" }
            } catch let error as WireError {
                contact.refusal = "\(error)"
            } catch {
                if Task.isCancelled { return }
                contact.outage = "\(error)"
                pause = min(pause, .seconds(10))
            }
            if case .parent(let parent) = uplink { contacts.update { [contact] in $0[parent] = contact } }
            if let refusal = contact.refusal, last.refusal == nil {
                logger.warning("the head office refuses this node's reports: \(refusal)")
            }
            last = contact
            attempted.update { _ = $0.insert(uplink) }
            synchronizeClock(with: nil)
            if contact != Contact() { reportsSinceChange = 0 }
            let sent = contact == Contact() && pause == current.settings.interval ? report.rollouts : nil
            if !isUrgent { await wait(pause, since: sent, forwarded: forwarded) }
        }
    }

    private func origin(_ current: FleetEnvironment) -> ReportOrigin {
        var origin = ReportOrigin(time: clock.seconds, process: process)
        origin.machine = machine
        if current.profileHash != nil { origin.address = current.node.cluster?.advertisedAddress }
        origin.timeZone = current.timeZone ?? LocalMachine.timeZone
        return origin
    }

    private func synchronizeClock(with time: Int64?) {
        if clock.synchronize(with: time) { agent.wake() }
    }

    /// Ends early after a change: of a state at once, and of the progress after a few seconds.
    private func wait(
        _ pause: Duration, since sent: [String: NodeReport.Entry]?, forwarded: [NodeID: UInt64]
    ) async {
        let (start, kept) = (clock.now, keptNames)
        let step = min(pause, .seconds(1))
        await PeriodicTask.run(after: step, clock: clock.monotonic) {
            let next = clock.now - start < pause ? step : nil
            rejections = rejections.filter { $0.value.retry > clock.now }
            guard let sent else { return next }
            if keptNames != kept { return nil }
            let now = entries
            if now.mapValues(\.progress.state) != sent.mapValues(\.progress.state) { return nil }
            let hasNews =
                now != sent || table.value.rows.contains { forwarded[$0] != $1.signed.report.sequence }
            return hasNews && clock.now - start >= .seconds(4) ? nil : next
        }
    }

    private func send(_ signed: SignedReport, to uplink: Uplink) async throws -> SyncReply {
        try SyncReply(
            parsing: try await uplink.get(
                "report=\(Base64URL.encode(signed.bytes))", limit: 64 << 10, environment.value))
    }

    /// Uploads the lists that a restored head office asks for, and the removals of rollouts that it offers again.
    /// - Parameter retries: when to repeat each upload that has failed.
    private func returnLists(
        for reply: SyncReply, to uplink: Uplink, _ retries: inout [String: ContinuousClock.Instant]
    ) async {
        guard reply.profileHash != nil else { return }
        for (name, list) in library.lists.value where retries[name].map({ $0 <= clock.now }) ?? true {
            guard reply.wanted.contains(name) || reply.offers[name] ?? .max < list.rollout.serial else {
                continue
            }
            do { try await uplink.upload(list, environment.value) } catch {
                logger.debug("failed to return rollout \(name) to the head office: \(error)")
                retries[name] = clock.now + interval * 20
            }
        }
    }

    /// The profile's labels and time zone decide whether and when to install the offered lists. The wait is limited,
    /// because the hashes never match if the head office's release has added fields.
    private func waitForProfile(in reply: SyncReply) async throws {
        guard let hash = reply.profileHash, !reply.offers.isEmpty else { return }
        _ = try await environment.wait(within: max(.seconds(10), interval), clock: clock.monotonic) {
            $0.profileHash == nil || $0.profileHash == hash
        }
    }

    private func fetchLists(_ offers: [String: UInt64], from uplink: Uplink) async throws {
        // The nodes of a head office replicate their rollouts instead of installing them.
        if case .member(let node) = uplink, environment.value.isHeadOfficePeer(node) { return }
        await agent.noteOffers(Set(offers.keys))
        for (name, serial) in offers {
            do {
                let bytes = try await uplink.get(
                    "rollout=\(name)", limit: SignedRollout.byteLimit, environment.value)
                try await accept(try SignedRollout(parsing: bytes))
                rejections[name] = nil
            } catch let error
                where !(error is UpstreamFailure || error is PeerFailure || error is CancellationError)
            {
                if rejections[name] == nil { logger.warning("rollout \(name) is not accepted: \(error)") }
                // The node reports the serial until then, so that the list is not offered at every interval.
                let retry = clock.now + interval * 10
                if rejections.count < Rollout.countLimit || rejections[name] != nil {
                    rejections[name] = Rejection(serial: serial, reason: "\(error)", retry: retry)
                }
            }
        }
    }

    /// Passes on the new reports of the nodes that report to this one.
    private func forward(to uplink: Uplink, _ forwarded: inout [NodeID: UInt64]) async throws {
        let now = clock.milliseconds
        for (node, row) in table.value.rows where forwarded[node] != row.signed.report.sequence {
            // An old report would make the node appear to be online.
            if .milliseconds(now - row.received) < row.signed.report.interval + .seconds(10),
                uplink != .member(node)
            {
                do { _ = try await send(row.signed, to: uplink) } catch let refusal as Uplink.Refusal
                    where refusal.kind == .forbidden
                {
                    // One refused node must not hide the others.
                    logger.log(
                        level: forwarded[node] == nil ? .warning : .debug,
                        "the head office refuses the reports of \(row.signed.report.name): \(refusal)")
                }
            }
            forwarded[node] = row.signed.report.sequence
        }
    }
}
