import Bandwidth
import FleetModel
import Logging
import NodeConfig
import NodeEnvironment
import Support

/// Applies the settings of the site's profile as `SettingsPlan` decides. It lasts across the restarts of a node within
/// its process.
package struct SettingsUpdater: Sendable {
    /// The running node.
    package struct Host: Sendable {
        let link: LinkBytes
        let configuration: @Sendable () -> NodeConfiguration
        /// Applies settings that need no restart. Later requests use new connections.
        let apply: @Sendable ([SettingsLayer]) async throws -> Void
        let reportNow: @Sendable () -> Void

        package init(
            link: LinkBytes, configuration: @escaping @Sendable () -> NodeConfiguration,
            apply: @escaping @Sendable ([SettingsLayer]) async throws -> Void,
            reportNow: @escaping @Sendable () -> Void
        ) {
            self.link = link
            self.configuration = configuration
            self.apply = apply
            self.reportNow = reportNow
        }
    }

    /// Nil unless the node is enrolled.
    package let report = Watched<SettingsReport?>(nil)
    /// Why distributed settings are not in effect.
    package let problem = Watched<String?>(nil)
    /// Whether the node must restart to apply settings.
    package let needsRestart = Watched(false)
    private let plan = Watched(SettingsPlan(SavedSettings(), at: .now))
    /// The data directory, and the content of the file there.
    private let stored = Watched<(directory: String, content: SavedSettings)?>(nil)
    private let events = Watched(0)
    private let logger: Logger

    package init(logger: Logger) { self.logger = logger }

    /// Tells the updater that the configuration has changed.
    package func wake() { events.update { $0 += 1 } }

    /// Notes that the head office has accepted a report that was sent under the settings with this digest.
    package func noteContact(with digest: UInt64) {
        guard plan.value.saved.failure != nil else { return }
        plan.update { $0.noteContact(with: digest, at: .now) }
        wake()
    }

    // MARK: starting

    /// Returns the configuration with which the node starts. Blocks.
    package func starting(_ configuration: NodeConfiguration, rollouts: SettingsLayer?) -> NodeConfiguration {
        let directory = configuration.node.dataDirectory
        let site = configuration.siteProfile?.site.id
        if stored.value?.directory != directory || site != nil && site != plan.value.saved.site {
            let saved = SavedSettings.read(for: configuration)
            stored.update { $0 = (directory, saved) }
            plan.update { $0 = SettingsPlan(saved, at: .now) }
        }
        needsRestart.update { $0 = false }
        var next = plan.value
        let first = next.saved.layers(for: configuration).profile
        if next.saved.confirmed.isEmpty, !first.isEmpty, configuration.fleet.acceptsSettings,
            !DataDirectory(directory).isInUse
        {
            next.begin(first, at: .now)
            // Without the record, settings that crash the node would do so at every start.
            if (try? write(next.saved)) != nil { plan.update { [next] in $0 = next } }
        }
        var layers = DistributedLayers(rollouts: rollouts, profile: plan.value.layers)
        if case .absent = configuration.mode.site { layers.profile = [] }
        let isPlain = layers == DistributedLayers() && configuration.distributed.layers == layers
        let applied = isPlain ? configuration : configuration.applying(layers)
        publish(applied)
        return applied
    }

    /// Gives up the settings that may have kept the node from starting.
    /// - Returns: whether another start may succeed.
    package func revert(afterFailedStart error: any Error) -> Bool {
        let isInvalid = (error as? CommandFailure)?.status == .configuration
        let hasReverted = plan.update {
            $0.failStart("the node does not start with them: \(error)", isInvalid: isInvalid, at: .now)
        }
        if hasReverted {
            logger.error("failed to start; retrying without the head office's latest settings: \(error)")
        }
        return hasReverted
    }

    // MARK: running

    /// Runs until the task is cancelled, or until the node must restart.
    package func run(_ host: Host) async {
        plan.update { $0.resume(at: .now) }
        while !Task.isCancelled, !needsRestart.value {
            let seen = events.value
            var pause: Duration?
            do { pause = try await step(host) } catch {
                if Task.isCancelled { return }
                logger.error("failed to restore the previous settings; retrying: \(error)")
                pause = .seconds(10)
            }
            if await !save() { pause = min(pause ?? .seconds(60), .seconds(60)) }
            // Applying settings causes a report anyway.
            if publish(host.configuration()), !needsRestart.value { host.reportNow() }
            if pause != .zero { _ = try? await events.wait(within: pause) { $0 != seen } }
        }
    }

    /// Returns how long to wait for an event before the next step.
    private func step(_ host: Host) async throws -> Duration? {
        let active = host.configuration()
        plan.update { $0.saved.rollouts = active.distributed.layers.rollouts }
        guard active.enrollment != nil else { return nil }
        guard active.fleet.acceptsSettings else {
            plan.update { $0.withdraw() }
            return nil
        }
        if active.distributed.layers.profile != plan.value.layers {
            plan.update { $0.resume(at: .now) }
            try await apply(plan.value.layers, host)
            return .zero
        }
        if plan.value.trial != nil, !active.fleet.reports {
            // A node that sends no reports has only the probe.
            let timeout = plan.value.timeout(interval: active.fleet.interval)
            if (try? await Self.probe(active, within: timeout, host.link)) != nil {
                noteContact(with: SettingsLayer.digest(of: plan.value.layers))
            }
        }
        let offered = active.offeredSettings ?? plan.value.layers
        switch plan.value.next(offered: offered, interval: active.fleet.interval, at: .now) {
        case .wait(let pause): return pause
        case .confirm:
            plan.update { $0.confirm() }
            logger.notice("applied the head office's settings")
        case .withdraw: plan.update { $0.withdraw() }
        case .revert:
            let timeout = DurationText.text(plan.value.timeout(interval: active.fleet.interval))
            plan.update { $0.fail("no report reached the head office within \(timeout)", at: .now) }
        case .begin: return await begin(offered, over: active, host) ? .zero : nil
        }
        return .zero
    }

    /// - Returns: false if there is nothing to do until the configuration changes.
    private func begin(_ offered: [SettingsLayer], over active: NodeConfiguration, _ host: Host) async -> Bool
    {
        let candidate = active.applying(profile: offered)
        guard conflict(of: candidate, over: active) == nil else {
            let hadTrial = plan.value.trial != nil
            plan.update { $0.withdraw() }
            return hadTrial
        }
        plan.update { $0.begin(offered, at: .now) }
        publish(active)
        // A full disk must not block the settings that would free it. The next start ignores them in that case.
        await save()
        do {
            try await Self.probe(
                candidate, within: plan.value.timeout(interval: candidate.fleet.interval), host.link)
            try await apply(offered, host)
            plan.update { $0.resume(at: .now) }
        } catch {
            if !Task.isCancelled { plan.update { $0.fail("\(error)", at: .now) } }
        }
        return true
    }

    /// Returns why the candidate would lose a setting that the node has now, or nil.
    private func conflict(of candidate: NodeConfiguration, over active: NodeConfiguration) -> String? {
        let lost = candidate.distributed.ignoredKeys.subtracting(active.distributed.ignoredKeys)
        let present = plan.value.base + [active.distributed.layers.rollouts].compactMap(\.self)
        return present.contains { !lost.isDisjoint(with: $0.values.keys) }
            ? candidate.distributed.problem : nil
    }

    private func apply(_ layers: [SettingsLayer], _ host: Host) async throws {
        let active = host.configuration()
        // Comparing with `active` itself would also find the node's own changes that wait for a restart.
        let candidate = active.applying(profile: layers)
        let keys = candidate.reloaded(from: active.applying(active.distributed.layers)).1.needRestart
        guard !keys.isEmpty else { return try await host.apply(layers) }
        // A file of the node's own that has become invalid would keep it from starting with any settings.
        _ = try await StateFile.onThread { try NodeSecrets.read(for: candidate) }
        logger.notice("restarting to apply the head office's settings: \(keys.joined(separator: ", "))")
        needsRestart.update { $0 = true }
    }

    /// Tries a new connection with the settings before they apply, so that a wrong proxy never fails a client's request.
    private static func probe(_ candidate: NodeConfiguration, within timeout: Duration, _ link: LinkBytes)
        async throws
    {
        guard let enrollment = candidate.enrollment else { return }
        let client = try await StateFile.onThread { try HeadOfficeClient(candidate, link: link) }
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask {
                for _ in 0..<2 {
                    if (try? await client.profile(for: enrollment)) != nil { return }
                    try await Task.sleep(for: timeout / 20)
                }
                _ = try await client.profile(for: enrollment)
            }
            group.addTask {
                try await Task.sleep(for: timeout)
                throw CommandFailure(
                    .unavailable, "cannot reach the head office within \(DurationText.text(timeout))")
            }
            defer { group.cancelAll() }
            _ = try await group.next()
        }
    }

    // MARK: state

    /// - Returns: whether the file is up to date.
    @discardableResult
    private func save() async -> Bool {
        let saved = plan.value.saved
        guard saved != stored.value?.content else { return true }
        do { try await StateFile.onThread { try write(saved) } } catch {
            logger.warning("failed to save the state of the distributed settings: \(error)")
            return false
        }
        return true
    }

    /// Blocks.
    private func write(_ saved: SavedSettings) throws {
        guard let directory = stored.value?.directory else { return }
        try SavedSettings.file(in: directory).write(try JSONCoding.encode(saved))
        stored.update { $0?.content = saved }
    }

    /// Updates `report` and `problem`, and returns whether one of them has changed.
    @discardableResult
    private func publish(_ active: NodeConfiguration) -> Bool {
        let next = makeReport(active)
        let text: String? =
            switch (next?.state, next?.detail) {
            case (.reverted?, let reason?):
                "went back to the previous settings, because the head office's new ones failed: \(reason)"
            case (.invalid?, let reason?): "the head office's settings are invalid on this node: \(reason)"
            case (.onTrial?, _) where plan.value.saved.failure?.count != 1: problem.value
            default: active.distributed.problem.map { "some distributed settings are ignored: \($0)" }
            }
        let previous = (
            report.update { exchange(&$0, with: next) }, problem.update { exchange(&$0, with: text) }
        )
        if let text, text != previous.1 { logger.error("\(text)") }
        if next?.state == .applied, let detail = next?.detail, detail != previous.0?.detail {
            logger.warning("some of the head office's settings have \(detail)")
        }
        return previous != (next, text)
    }

    private func makeReport(_ active: NodeConfiguration) -> SettingsReport? {
        guard active.enrollment != nil else { return nil }
        let plan = plan.value
        let offered = active.offeredSettings ?? plan.layers
        let digest = SettingsLayer.digest(of: offered)
        guard active.fleet.acceptsSettings else { return SettingsReport(state: .refused, digest: digest) }
        let isActive = offered == active.distributed.layers.profile
        let candidate = isActive ? active : active.applying(profile: offered)
        var report = SettingsReport(
            state: .onTrial, digest: digest, overridden: candidate.distributed.overriddenKeys)
        if plan.trial != nil { return report }
        if digest == SettingsLayer.digest(of: plan.base) {
            report.detail = candidate.distributed.problem ?? candidate.distributed.ineffective
            report.state = candidate.distributed.problem == nil ? .applied : .invalid
        } else if let reason = conflict(of: candidate, over: active) {
            report.detail = reason
            report.state = .invalid
        } else if let failure = plan.saved.failure, failure.digest == digest {
            report.detail = failure.reason
            report.state = .reverted
        }
        return report
    }
}

extension NodeConfiguration {
    fileprivate func applying(profile: [SettingsLayer]) -> NodeConfiguration {
        applying(DistributedLayers(rollouts: distributed.layers.rollouts, profile: profile))
    }
}
