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
            /// Discards the active revision's result.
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
        let changed: Bool
        switch request.action {
        case .poll: changed = try await register(name)
        case .report: changed = try await record(request)
        case .retry: changed = try await discardResult(of: name)
        case .retire: changed = try await ledger.update(name) { $0 = nil }
        case .confirm: return try await confirm()
        }
        if changed {
            // Without an entry, no change of progress would cause a report.
            reporter.link.send(reporter.entries[name] == nil ? .reportRequested : .tick)
        }
        return Reply(changed: changed, due: dueRevision(of: name))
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

    private func register(_ name: String) async throws -> Bool {
        if let list = reporter.library.lists.value[name], list.signer == reporter.key.id,
            !list.rollout.removed
        {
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
        return try await ledger.update(name) { $0 = $0 ?? RunRecord() }
    }

    private func record(_ request: Request) async throws -> Bool {
        guard let id = request.id, let status = request.status,
            status.output?.utf8.count ?? 0 <= RunStatus.outputLimit
        else {
            throw CommandFailure(.usage, "a report needs an id and a status with at most 400 bytes of output")
        }
        if status.state == .running { await reporter.environment.value.publishClientSettings() }
        let active = ledger.activeRevision(of: request.name)
        let number = active?.id == id ? active?.number : nil
        return try await ledger.update(request.name) { $0?.record(status, of: id, number: number) }
    }

    private func discardResult(of name: String) async throws -> Bool {
        guard let state = ledger.status(of: name)?.state else {
            throw CommandFailure(
                .usage,
                "\(name) has no runner on this node; start one: systemctl enable --now edgenode-run@\(name)")
        }
        guard state == .failed || state == .succeeded else { return false }
        return try await ledger.update(name) { $0?.discardResult() }
    }

    private func dueRevision(of name: String) -> Revision? {
        guard var active = ledger.activeRevision(of: name), ledger.runs.value[name]?.isDue(active.id) == true
        else { return nil }
        if let follower = ledger.follower {
            // A program that cannot pull would fail, and stop a canary.
            return reporter.isConnected && follower.rollouts.value.isPullable(name) ? active : nil
        }
        // A local rollback saves the active revision before it switches the tags.
        guard agent.settledRevision(of: name) == active.number else { return nil }
        let prefetcher = reporter.environment.value.prefetcher
        active.images = active.images.map { $0.qualified(prefetcher) }
        return active
    }
}
