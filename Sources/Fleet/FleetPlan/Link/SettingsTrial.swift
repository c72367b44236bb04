import FleetModel
import NodeConfig
import NodeTrust
import Support

/// Takes new settings through the steps of their trial: record, probe, apply, and then confirm or restore the previous
/// ones. `SettingsPlan` decides when a trial begins and ends.
struct SettingsTrial: Sendable {
    private enum State: Sendable {
        case deciding
        /// Nil waits for a report or another configuration.
        case waiting(until: ContinuousClock.Instant?)
        case saving(SavedSettings)
        /// The trial is saved as failed before it starts, so a crash needs no recovery step.
        case recording(SavedSettings)
        /// The probe keeps a wrong proxy from ever failing a client's request.
        case probing
        case applying
        /// A node that sends no reports confirms its settings with another probe.
        case confirming
        case restoring
        /// - Parameter keys: those that need the restart.
        case askingNeighbors(RestartTurn, keys: [String])
        case waitingForTurn(RestartTurn, keys: [String], until: ContinuousClock.Instant)
        case restarting
    }

    private(set) var plan: SettingsPlan
    private(set) var report: SettingsReport?
    private var state = State.deciding
    /// The content of the file.
    private var written: SavedSettings
    private var failedSave: (content: SavedSettings, retry: ContinuousClock.Instant)?
    /// Whether `.confirming` has just ended.
    private var hasProbed = false

    init(_ plan: SettingsPlan, written: SavedSettings, view: SettingsView, at now: ContinuousClock.Instant) {
        self.plan = plan
        self.written = written
        self.plan.resume(at: now)
        report = self.plan.publish(view)
    }

    var restartStatus: RestartStatus {
        var status = RestartStatus(plan.isRestarting ? .restarting : .idle, failure: plan.restartFailure)
        switch state {
        case .askingNeighbors(let turn, _), .waitingForTurn(let turn, _, _):
            if turn.isClaiming { status.phase = .claiming }
        default: break
        }
        return status
    }

    mutating func reconsider() {
        if case .waiting = state { state = .deciding }
    }

    /// Notes that the head office has accepted a report that was sent under the settings with this digest.
    mutating func noteContact(with digest: UInt64, at now: ContinuousClock.Instant) {
        guard plan.saved.failure != nil else { return }
        plan.noteContact(with: digest, at: now)
        reconsider()
    }

    mutating func take(_ result: SettingsResult, _ step: inout LinkStep) {
        switch (state, result) {
        case (.saving(let content), _):
            finishSaving(content, result, &step)
            state = .deciding
        case (.recording(let content), _):
            // A full disk must not block the settings that would free it. The next start ignores them in that case.
            finishSaving(content, result, &step)
            let timeout = plan.timeout(interval: step.view.settings.candidate.interval)
            step.add(.settings(.probe(plan.layers, within: timeout)))
            state = .probing
        case (.probing, .failed(let reason)), (.applying, .failed(let reason)):
            plan.fail(reason, at: step.now)
            state = .deciding
        case (.probing, _):
            step.add(.settings(.apply(plan.layers)))
            state = .applying
        case (.applying, .needsRestart(let keys)):
            state = beginTurn(for: keys, &step)
        case (.restoring, .needsRestart(let keys)):
            // The neighbors still wait for this node.
            state = restart(for: keys, &step)
        case (.applying, .succeeded):
            plan.resume(at: step.now)
            state = .deciding
        case (.confirming, _):
            if result == .succeeded { noteContact(with: SettingsLayer.digest(of: plan.layers), at: step.now) }
            hasProbed = true
            state = .deciding
        case (.restoring, .failed(let reason)):
            step.add(.log(.error, "failed to restore the previous settings; retrying: \(reason)"))
            state = .waiting(until: step.now + .seconds(10))
        case (.restoring, .succeeded):
            state = .deciding
        case (.deciding, _), (.waiting, _), (.askingNeighbors, _), (.waitingForTurn, _), (.restarting, _):
            break
        }
    }

    /// - Returns: whether the head office needs a report about the settings.
    mutating func advance(_ step: inout LinkStep) -> Bool {
        if case .waitingForTurn(let turn, let keys, let end) = state, step.hasReached(end) {
            step.add(.askNeighborsAboutRestart)
            state = .askingNeighbors(turn, keys: keys)
        }
        var hasNews = false
        while needsDecision(&step) {
            plan.saved.rollouts = step.view.settings.rollouts
            if needsSaving(at: step.now) {
                step.add(.settings(.save(plan.saved)))
                state = .saving(plan.saved)
                break
            }
            if publish(&step) { hasNews = true }
            state = decide(&step)
            if case .waiting = state, plan.trial == nil { plan.isRestarting = false }
        }
        return hasNews
    }

    private func needsDecision(_ step: inout LinkStep) -> Bool {
        if case .deciding = state { return true }
        guard case .waiting(let end) = state else { return false }
        return [end, failedSave?.retry].compactMap(\.self).contains { step.hasReached($0) }
    }

    private mutating func decide(_ step: inout LinkStep) -> State {
        let view = step.view.settings
        let interval = step.view.interval
        let needsProbe = !exchange(&hasProbed, with: false) && !view.sendsReports && plan.trial != nil
        guard view.isEnrolled else { return .waiting(until: nil) }
        guard view.acceptsSettings else { return withdraw() }
        guard view.active == plan.layers else {
            plan.resume(at: step.now)
            step.add(.settings(.apply(plan.layers)))
            return .restoring
        }
        if needsProbe {
            step.add(.settings(.probe(plan.layers, within: plan.timeout(interval: interval))))
            return .confirming
        }
        let offered = view.offered ?? plan.layers
        switch plan.next(offered: offered, interval: interval, at: step.now) {
        case .wait(let pause):
            return .waiting(until: pause.map { step.now + $0 })
        case .begin:
            guard plan.conflict(in: view) == nil else { return withdraw() }
            plan.begin(offered, at: step.now)
            // Applying the settings causes a report anyway.
            _ = publish(&step)
            step.add(.settings(.save(plan.saved)))
            return .recording(plan.saved)
        case .confirm:
            plan.confirm()
            step.add(.log(.notice, "applied the head office's settings"))
            return .deciding
        case .revert:
            let timeout = DurationText.text(plan.timeout(interval: interval))
            plan.fail("no report reached the head office within \(timeout)", at: step.now)
            return .deciding
        case .withdraw:
            return withdraw()
        }
    }

    private mutating func withdraw() -> State {
        guard plan.trial != nil || plan.saved.failure != nil else { return .waiting(until: nil) }
        plan.withdraw()
        return .deciding
    }

    /// - Returns: whether the report or the problem has changed.
    private mutating func publish(_ step: inout LinkStep) -> Bool {
        let previousProblem = plan.problem
        let previous = exchange(&report, with: plan.publish(step.view.settings))
        if report?.state == .applied, let detail = report?.detail, detail != previous?.detail {
            step.add(.log(.warning, "some of the head office's settings have \(detail)"))
        }
        return report != previous || plan.problem != previousProblem
    }

    // MARK: restarts

    private mutating func beginTurn(for keys: [String], _ step: inout LinkStep) -> State {
        guard step.view.settings.hasNeighbors, !plan.isRestarting else { return restart(for: keys, &step) }
        let digest = SettingsLayer.digest(of: plan.layers)
        // Two nodes on which the settings have failed must not keep each other from retrying.
        let isRetry = plan.restartFailure?.digest == digest
        let timeout = plan.timeout(interval: step.view.interval)
        let turn = RestartTurn(digest: isRetry ? nil : digest, timeout: timeout, at: step.now)
        return .waitingForTurn(turn, keys: keys, until: step.now)
    }

    mutating func take(_ neighbors: [NeighborRestart], _ step: inout LinkStep) {
        guard case .askingNeighbors(var turn, let keys) = state else { return }
        let offered = step.view.settings.offered ?? plan.layers
        let isOffered = SettingsLayer.digest(of: offered) == SettingsLayer.digest(of: plan.layers)
        guard isOffered, step.view.settings.acceptsSettings else {
            state = withdraw()
            return
        }
        let awaited = turn.awaited
        switch turn.next(after: neighbors, at: step.now) {
        case .restart:
            state = restart(for: keys, &step)
        case .askAgain(let pause):
            if let name = turn.awaited, name != awaited {
                step.add(
                    .log(.notice, "waiting for \(name) before restarting for the head office's settings"))
            }
            state = .waitingForTurn(turn, keys: keys, until: step.now + pause)
        case .giveUp(let reason):
            plan.fail(reason, at: step.now)
            state = .deciding
        }
    }

    private mutating func restart(for keys: [String], _ step: inout LinkStep) -> State {
        let list = keys.joined(separator: ", ")
        step.add(.log(.notice, "restarting to apply the head office's settings: \(list)"))
        step.add(.restart)
        plan.isRestarting = true
        return .restarting
    }

    // MARK: the file

    private mutating func needsSaving(at now: ContinuousClock.Instant) -> Bool {
        if let failedSave, failedSave.content == plan.saved, now < failedSave.retry { return false }
        failedSave = nil
        return plan.saved != written
    }

    private mutating func finishSaving(
        _ content: SavedSettings, _ result: SettingsResult, _ step: inout LinkStep
    ) {
        guard case .failed(let reason) = result else {
            written = content
            return
        }
        step.add(.log(.warning, "failed to save the state of the distributed settings: \(reason)"))
        failedSave = (content, step.now + .seconds(60))
    }
}
