import Bandwidth
import FleetModel
import FleetPlan
import Logging
import Problems
import Support
import Upstream

/// Runs `LinkPlan`: passes each event to it, publishes its status, and starts its actions. Each operation runs in a task
/// of its own, and its result is the next event.
struct LinkDriver {
    /// A lane has one task at a time.
    private enum Lane: Hashable {
        case uplink(Uplink)
        case forwarder(Uplink)
        case names(Upstream)
        case profile, certificate, settings, health
    }

    private let reporter: Reporter
    private let host: any LinkHost
    private var plan: LinkPlan
    private var running: [Lane: (operation: Int, task: Task<Void, Never>)] = [:]
    private var operationCount = 0

    /// Publishes the first status, which tells installations whether they have to wait for settings.
    init(_ reporter: Reporter, host: any LinkHost) {
        self.reporter = reporter
        self.host = host
        let settings = host.settings
        plan = LinkPlan(
            settings: settings.plan, written: settings.written, view: reporter.environment.value.settingsView,
            at: reporter.clock.now)
        publish()
    }

    private var environment: FleetEnvironment { reporter.environment.value }

    /// Runs until the task is cancelled, and then waits for the operations to end.
    mutating func run() async {
        let link = reporter.link
        let clock = reporter.clock
        await withDiscardingTaskGroup { group in
            watchNode(in: &group)
            var nextTick = clock.now
            while let messages = try? await link.receive(within: nextTick - clock.now, clock: clock.monotonic)
            {
                for message in messages where accept(message) {
                    let step = plan.handle(
                        message.event, in: view(), at: clock.now, random: .random(in: 0...1))
                    publish()
                    for action in step.actions { perform(action, in: &group) }
                    reporter.neighbors.exchange.refresh()
                    nextTick = clock.now + tickInterval
                    if let deadline = step.deadline { nextTick = min(nextTick, deadline) }
                }
            }
            for (_, task) in running.values { task.cancel() }
            // The neighbors take over the polls while this node finishes its responses.
            link.status.update { $0.sessions = [:] }
        }
    }

    // MARK: events

    /// Much of the view changes without an event, except on a node that has no other node to talk to.
    private var tickInterval: Duration {
        let current = environment
        let isAlone = current.node.cluster == nil && current.parents.isEmpty && !current.isClientNode
        if isAlone { return .seconds(3600) }
        return PeriodicTask.timeout(
            min(current.settings.interval, .seconds(1)), clock: current.clock.monotonic)
    }

    private func watchNode(in group: inout DiscardingTaskGroup) {
        if environment.node.cluster != nil {
            group.addTask { [reporter] in await reporter.neighborhood.run { reporter.link.wake() } }
        }
        group.addTask { [reporter] in
            var seen = reporter.agent.progress.value.changes
            while let progress = try? await reporter.agent.progress.wait(until: { $0.changes != seen }) {
                seen = progress.changes
                reporter.link.wake()
            }
        }
        group.addTask { [reporter, changes = host.problemChanges] in
            var seen = changes.value
            while let count = try? await changes.wait(until: { $0 != seen }) {
                seen = count
                reporter.link.send(.problemsChanged)
            }
        }
    }

    /// Returns false for the result of a cancelled operation.
    private mutating func accept(_ message: LinkChannel.Message) -> Bool {
        guard let operation = message.operation else { return true }
        guard let lane = running.first(where: { $0.value.operation == operation })?.key else { return false }
        running[lane] = nil
        return true
    }

    private func view() -> LinkView {
        let current = environment
        var view = LinkView(interval: current.settings.interval)
        view.isMetered = current.isMetered
        view.uplinks = Uplink.all(in: current)
        if let neighbor = reporter.neighbors.uplink { view.uplinks.append(neighbor) }
        view.fallbackUplinks = Uplink.fallbacks(in: current)
        view.hasParents = !current.parents.isEmpty
        view.isEnrolled = current.siteKeys != nil || current.isClientNode
        view.isClientNode = current.isClientNode
        view.profile = current.profile
        if host.isNotifiedOfRemoval { view.profile?.isRemoved = true }
        view.settings = current.settingsView
        view.names = host.viewNames()
        view.isRelay = reporter.isRelay
        guard !view.uplinks.isEmpty else { return view }
        view.entries = reporter.entries
        view.clientNodes = reporter.voucher.nodes
        view.lists = reporter.library.lists.value.mapValues(\.rollout.serial)
        view.keptNames = current.node.keeper.namesInUse.value
        if !current.isClientNode { view.platforms = current.sitePlatforms.platforms }
        view.clockOffset = current.clock.offset
        view.neighborPolls = reporter.neighborhood.polls
        return view
    }

    // MARK: actions

    /// This comes before the actions, so that a report has the state that caused it.
    private func publish() {
        host.keep(plan.settings)
        let status = plan.status
        let previous = reporter.link.status.value
        guard status != previous else { return }
        reporter.link.status.update { $0 = status }
        if status.problems != previous.problems {
            reporter.logger.problems.set(status.problems, for: .site("link"))
        }
        // The rejections are part of the view's entries.
        if status.rejections != previous.rejections { reporter.link.wake() }
    }

    private mutating func perform(_ action: LinkAction, in group: inout DiscardingTaskGroup) {
        switch action {
        case .open(.neighbor):
            // A neighbor passes on only the reports of its own site.
            break
        case .open(let uplink):
            start(.forwarder(uplink), in: &group) { [reporter] in
                await Flow.$isPrefetch.withValue(true) { await reporter.forwardReports(to: uplink) }
                return nil
            }
        case .close(let uplink):
            cancel(.uplink(uplink))
            cancel(.forwarder(uplink))
            reporter.voucher.setAcceptedList(nil, at: uplink)
            reporter.neighbors.exchange.take([:], from: uplink)
        case .uplink(let uplink, let operation):
            let client = UplinkClient(uplink: uplink, reporter: reporter, host: host)
            start(.uplink(uplink), in: &group) {
                // As a client's traffic, reports would keep pausing the downloads that they report on.
                .uplink(uplink, await Flow.$isPrefetch.withValue(true) { await client.perform(operation) })
            }
        case .cancelPoll(let uplink):
            cancel(.uplink(uplink))
        case .profile(let operation):
            start(.profile, in: &group) { [host] in
                do { return .profile(try await host.perform(operation)) } catch {
                    return .profile(.failed("\(error)"))
                }
            }
        case .checkCertificate:
            start(.certificate, in: &group) { [host, logger = reporter.logger] in
                let problem = await host.checkCertificate()
                if !Task.isCancelled { logger.problems.set(problem, for: .site("certified address")) }
                return nil
            }
        case .settings(let operation):
            start(.settings, in: &group) { [host] in
                do { return .settings(try await host.perform(operation)) } catch {
                    return .settings(.failed("\(error)"))
                }
            }
        case .askNeighborsAboutRestart:
            start(.settings, in: &group) { [environment] in
                .neighborsAnswered(await RestartQuery.askNeighbors(environment))
            }
        case .restart:
            host.restart()
        case .measureHealth:
            start(.health, in: &group) { [host] in .healthMeasured(await host.measureHealth()) }
        case .pollNames(let parent):
            start(.names(parent), in: &group) { [host] in
                await host.fetchNames(of: parent, isAnnounced: false)
                return .namesPolled(parent)
            }
        case .resumeAfterOutage:
            environment.node.cluster?.recheckNeighbors()
            reporter.agent.wake()
        case .stopWaitingForTime:
            reporter.synchronizeClock(with: nil)
        case .log(let level, let message):
            reporter.logger.log(level: Logger.Level(level), "\(message)")
        }
    }

    /// - Parameter work: returns its result, if the plan needs one.
    private mutating func start(
        _ lane: Lane, in group: inout DiscardingTaskGroup, _ work: @escaping @Sendable () async -> LinkEvent?
    ) {
        cancel(lane)
        operationCount += 1
        let task = Task { [link = reporter.link, operation = operationCount] in
            guard let event = await work() else { return }
            link.send(LinkChannel.Message(event: event, operation: operation))
        }
        running[lane] = (operationCount, task)
        group.addTask { await task.value }
    }

    private mutating func cancel(_ lane: Lane) { running.removeValue(forKey: lane)?.task.cancel() }
}

extension Logger.Level {
    fileprivate init(_ level: LinkAction.LogLevel) {
        switch level {
        case .notice: self = .notice
        case .warning: self = .warning
        case .error: self = .error
        }
    }
}
