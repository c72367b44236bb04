import Access
import FleetModel
import FleetSite
import Gossip
import HTTPFront
import Logging
import Problems
import Support

/// After a restore, enrolled sites return what the head office has lost, and an operator decides on it (docs/fleet/backup.md).
extension FleetService {
    private var store: InventoryStore { office.value.inventory }

    /// Returns the names of the rollouts of which a site has a newer list, unless that has been returned.
    func lostLists(in report: NodeReport) -> [String] {
        report.rollouts.filter { isLost($0, serial: $1.serial) }.keys.sorted()
    }

    private func isLost(_ name: String, serial: UInt64) -> Bool {
        isNewer(name, serial: serial)
            && !store.read { $0.knowsChange(id: ReturnedChange.id(ofList: name, serial: serial)) }
    }

    private func isNewer(_ name: String, serial: UInt64) -> Bool {
        serial > site.list(named: name)?.rollout.serial ?? 0
    }

    /// Holds the list in a request's body for approval if a node of this head office has signed it.
    func recoverList(from request: Request) async throws -> Response {
        guard let login = environment.access.site(of: request) else {
            return .text(.forbidden, "only an enrolled site may return a list")
        }
        request.upload?.admit()
        guard let bytes = try await request.readBody(upTo: SignedRollout.byteLimit) else {
            throw WireError.malformed("the list is too long")
        }
        if let signer = SignedRollout.claimedSigner(of: bytes), signer != node,
            !environment.isHeadOfficePeer(signer)
        {
            return .text(.forbidden, "the list was not signed by this head office")
        }
        let signed = try SignedRollout(parsing: bytes)
        let (name, serial) = (signed.rollout.name, signed.rollout.serial)
        guard isLost(name, serial: serial) else { return .text(.ok, "ok") }
        let nodeName = store.read { $0.member(key: login.node)?.value.value.node.name } ?? login.node
        let source = "\(nodeName) of \(login.site)"
        guard store.recovery.isOpen else {
            store.recovery.noteRefusal(of: .list(name: name, serial: serial), from: source, key: login.node)
            // After a 403, the site would not try again for a day.
            return .text(Status(409), RecoveryStore.closedReason)
        }
        let change = ReturnedChange(signed, from: source)
        do { try await store.merge { try $0.holding([change], now: EnrollmentService.now) } } catch {
            return .text(.internalServerError, "failed to save the list: \(error)")
        }
        logger.notice("\(source) has returned a list of rollout \(name); see edgenode fleet")
        return .text(.ok, "ok")
    }

    // MARK: decisions

    private func waitingChanges(in index: InventoryIndex) -> [String: ReturnedChange] {
        index.waitingChanges.filter { _, change in
            change.list.map { isNewer($0.name, serial: $0.serial) } ?? true
        }
    }

    /// Nil in normal operation.
    var recovery: FleetStatus.Recovery? {
        let pending = store.read { index in waitingChanges(in: index).map { index.status(of: $1, id: $0) } }
        return FleetStatus.Recovery(
            secondsLeft: store.recovery.secondsLeft,
            pending: pending.sorted {
                ($0.kind.rawValue, $0.description, $0.id) < ($1.kind.rawValue, $1.description, $1.id)
            },
            refused: store.recovery.refusals.value.values.map(\.source).sorted())
    }

    /// Describes an open recovery.
    package var recoveryNotice: String? { recovery?.notice }

    /// Applies or discards returned changes, and returns those that were still waiting.
    func decide(_ ids: [String], approves: Bool) async throws -> [FleetStatus.Recovery.Change] {
        try store.checkReadable()
        return try await replicator.exclusively {
            let index = self.store.read { $0 }
            if let unknown = ids.first(where: { !index.knowsChange(id: $0) }) {
                throw CommandFailure(
                    .usage,
                    "no returned change has the ID \(QuotedText(unknown)); see the IDs in edgenode fleet")
            }
            let wanted = Set(ids)
            let changes = self.waitingChanges(in: index).filter { wanted.contains($0.key) }
            for list in changes.values.compactMap(\.list).sorted(by: { $0.serial < $1.serial }) where approves
            {
                try await self.publisher.recover(
                    try SignedRollout(parsing: Base64URL.decode(list.signed) ?? []).rollout)
            }
            try await self.store.merge { current in
                var records = current.dismissing(Array(changes.keys))
                let decided = Array(changes.values)
                records.merge(approves ? current.applying(decided) : current.rejecting(decided))
                return records
            }
            return changes.map { index.status(of: $1, id: $0) }.sorted { $0.description < $1.description }
        }
    }

    // MARK: upkeep

    /// Counts down the window, and drops the changes and refusals that are outdated. Runs until the task is cancelled.
    func watchRecovery() async {
        var hasAlarmed = false
        var hasFailed = false
        var checked = store.generation
        await PeriodicTask.run(every: .seconds(1), clock: clock.monotonic) {
            dropRefusals(afterChange: exchange(&checked, with: store.generation) != checked)
            // A node can be ahead of this one for a moment, or while another head office node is disconnected.
            let isLasting = store.recovery.refusals.value.values.contains {
                ContinuousClock.now - $0.first > .seconds(5)
            }
            if isLasting, !hasAlarmed, await replicator.problems.isEmpty,
                let problem = recovery?.refusalProblem
            {
                hasAlarmed = true
                logger.problems.record(problem)
            }
            if store.recovery.isOpen { hasAlarmed = false }
            do {
                try await store.recovery.save()
                try await settleChanges()
                hasFailed = false
            } catch {
                if !hasFailed, !Task.isCancelled {
                    logger.error("failed to save the state of recovery: \(error)")
                }
                hasFailed = true
            }
        }
    }

    private func dropRefusals(afterChange: Bool) {
        let dismissed = store.refusals.nodes.value
        for (key, refusal) in store.recovery.refusals.value {
            var isCurrent = ContinuousClock.now - refusal.last < .seconds(3600) && !dismissed.isDismissed(key)
            switch refusal.subject {
            case .list(let name, let serial): isCurrent = isCurrent && isLost(name, serial: serial)
            case .receipt(let receipt) where afterChange && isCurrent:
                isCurrent = store.read {
                    ReceiptReview(receipt, from: key, in: $0, now: EnrollmentService.now).hasNews
                }
            case .receipt: break
            }
            if !isCurrent || store.recovery.isOpen { store.recovery.refusals.update { $0[key] = nil } }
        }
    }

    private func settleChanges() async throws {
        let index = store.read { $0 }
        let waiting = waitingChanges(in: index)
        let outdated = index.outdatedChanges + index.waitingChanges.keys.filter { waiting[$0] == nil }
        if !outdated.isEmpty { try await store.merge { $0.dismissing(outdated) } }
        if store.recovery.isUnrestricted.value, !waiting.isEmpty {
            _ = try await decide(Array(waiting.keys), approves: true)
        }
    }
}
