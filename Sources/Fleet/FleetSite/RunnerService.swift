import FleetModel
import FleetPlan
import Gossip
import Logging
import Support

/// Serves `edgenode rollout run`: tells a runner which revision to run, and records and reports its results.
package struct RunnerService: Sendable {
    /// The body of the admin API call `runner`.
    package struct Request: Codable, Sendable {
        package enum Action: String, Codable, Sendable {
            /// Registers the runner, and asks for a revision to run.
            case poll
            case report
            /// Discards the active revision's result on this node.
            case retry
            case retire
            /// Reports to the uplinks now, and waits until one has accepted a report.
            case confirm
        }

        package var name: String
        package var action: Action
        /// For `report`: the revision's `id`, and its status.
        package var id: UInt64?
        package var status: RunStatus?
        /// For `poll`: true if the caller has the runner's lock, so that no program is running.
        package var isIdle: Bool?

        package init(_ action: Action, _ name: String, id: UInt64? = nil, status: RunStatus? = nil) {
            self.name = name
            self.action = action
            self.id = id
            self.status = status
        }
    }

    package typealias Revision = SiteRelease.Revision

    package struct Reply: Codable, Sendable {
        package var changed: Bool
        /// The active revision, if the program has to run for it.
        package var due: Revision?
        /// After a successful `confirm`: the number of the site's enrolled nodes whose keys sort before this node's.
        package var position: Int?
        /// After `retry`: the window for which the program waits.
        package var window: String?
        /// After `retry`: true if nothing was changed because this node has created the rollout.
        package var isOwn: Bool?
    }

    let ledger: RunLedger
    let agent: SiteAgent
    let reporter: Reporter

    package func handle(_ request: Request) async throws -> Reply {
        let name = request.name
        guard MemberRecord.isName(name), !name.hasPrefix(".") else {
            throw CommandFailure(
                .usage, "\(QuotedText(name)) is not a rollout's name; see edgenode rollout list")
        }
        if [.poll, .report].contains(request.action) { ledger.deadlines.noteRunner(of: name) }
        let changed: Bool
        switch request.action {
        case .poll: changed = try await register(name, isIdle: request.isIdle == true)
        case .report where request.status?.state == .running: return try await start(request)
        case .report: changed = try await finish(request)
        case .retry: return try await retry(name)
        case .retire: changed = try await ledger.update(name) { $0 = nil }
        case .confirm: return try await confirm()
        }
        if changed { reportChange(of: name) }
        return Reply(changed: changed, due: dueTarget(of: name).map(revision))
    }

    private func reportChange(of name: String) {
        // Without an entry, no change of progress would cause a report.
        reporter.link.send(reporter.entries[name] == nil ? .reportRequested : .tick)
    }

    private func confirm() async throws -> Reply {
        let link = reporter.link
        let before = link.status.value.acceptedReports
        link.send(.reportRequested)
        let after = try await link.status.wait(within: .seconds(25), clock: reporter.clock.monotonic) {
            $0.acceptedReports != before
        }
        guard after.acceptedReports != before else { return Reply(changed: false) }
        let own = "\(reporter.key.id)"
        return Reply(changed: false, position: reporter.environment.value.siteKeys?.count { $0 < own } ?? 0)
    }

    private func isOwn(_ name: String) -> Bool {
        guard let list = reporter.library.lists.value[name] else { return false }
        return list.signer == reporter.key.id && !list.rollout.removed
    }

    private func register(_ name: String, isIdle: Bool) async throws -> Bool {
        if isOwn(name) {
            throw CommandFailure(.usage, "this node has created \(name); run the command on a site's node")
        }
        let names = ledger.runs.value.keys
        guard names.contains(name) || names.count < Rollout.countLimit else {
            throw CommandFailure(
                .usage,
                "a node has at most \(Rollout.countLimit) runners; use --retire on one of \(names.sorted().joined(separator: ", "))"
            )
        }
        try await ledger.createLockFile(of: name)
        return try await ledger.update(name) { record in
            record = record ?? RunRecord()
            record?.notePoll()
            if isIdle { record?.noteIdleRunner(ledger.target(of: name)) }
        }
    }

    private func validated(_ report: Request) throws -> (id: UInt64, status: RunStatus) {
        guard let id = report.id, let status = report.status,
            status.output?.utf8.count ?? 0 <= RunStatus.outputLimit
        else {
            throw CommandFailure(.usage, "a report needs an id and a status with at most 400 bytes of output")
        }
        return (id, RunStatus(status.state, exitStatus: status.exitStatus, output: status.output))
    }

    /// The reply names the revision only if the program may start.
    private func start(_ request: Request) async throws -> Reply {
        let name = request.name
        let id = try validated(request).id
        await reporter.environment.value.publishClientSettings()
        guard let target = dueTarget(of: name), target.revision.id == id else { return Reply(changed: false) }
        let isStarted = Watched(false)
        let changed = try await ledger.update(name) { record in
            let mayStart = record?.start(target, at: ledger.time(for: target)) == true
            isStarted.update { $0 = mayStart }
        }
        if changed { reportChange(of: name) }
        return Reply(changed: changed, due: isStarted.value ? revision(of: target) : nil)
    }

    private func finish(_ request: Request) async throws -> Bool {
        let (id, status) = try validated(request)
        let target = ledger.target(of: request.name)
        return try await ledger.update(request.name) { record in
            record?.finish(status, of: id, target)
            if status.isPostponed { record?.notePostponement(at: reporter.clock.agreedSeconds) }
        }
    }

    private func retry(_ name: String) async throws -> Reply {
        if isOwn(name) { return Reply(changed: false, isOwn: true) }
        guard let status = ledger.status(of: name) else {
            throw CommandFailure(
                .usage,
                "\(name) has no runner on this node; start one: systemctl enable --now edgenode-run@\(name)")
        }
        if status.hasResult {
            _ = try await ledger.update(name) { $0?.discardResult() }
            reportChange(of: name)
        }
        return Reply(changed: status.hasResult, window: ledger.status(of: name)?.window)
    }

    private func dueTarget(of name: String) -> RunTarget? {
        guard let target = ledger.target(of: name),
            ledger.runs.value[name]?.isDue(target, at: ledger.time(for: target)) == true
        else { return nil }
        if ledger.follower != nil { return reporter.isConnected ? target : nil }
        // A local rollback saves the active revision before it switches the tags.
        return agent.settledRevision(of: name) == target.revision.number ? target : nil
    }

    /// Returns the revision with its images named as this machine's clients pull them.
    private func revision(of target: RunTarget) -> Revision {
        var revision = target.revision
        guard ledger.follower == nil else { return revision }
        let prefetcher = reporter.environment.value.prefetcher
        revision.images = revision.images.map { $0.qualified(prefetcher) }
        return revision
    }
}
