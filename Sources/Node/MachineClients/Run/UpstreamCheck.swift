import Problems
import ProxyFront
import Support

/// Asks the node whether it reaches its upstreams, and tries the clients' own routes to those that it does not. If both
/// fail, the machine is offline, which is no fault. Blocks.
struct UpstreamCheck {
    private static let timeout = Duration.seconds(4)
    /// The clients' routes are tried too once the node has taken this long, so that the two timeouts do not add up.
    private static let headStart = Duration.seconds(2)
    /// A failure is confirmed with this timeout, because the node may only have been slow.
    private static let confirmationTimeout = Duration.seconds(12)
    private static let replyTime = Duration.seconds(3)

    private(set) var checked: [String] = []
    private(set) var unchecked: [String] = []
    private(set) var notes: [String] = []
    /// The node reports these itself.
    private(set) var problems: [Problem] = []
    /// The sources that a client reaches and the node does not.
    private(set) var bypassed: Set<String> = []
    private let machine: Machine
    private let routes: [OwnRoute]
    private let call: ClientSetup.NodeCall

    /// `configure` checks all sources in use. `update` checks only those whose pulls keep failing, so it sends no request
    /// on an idle machine.
    init(for clients: [RoutePlan.Client], on machine: Machine, call: @escaping ClientSetup.NodeCall) {
        self.machine = machine
        self.call = call
        routes = OwnRoute.all(of: clients, on: machine)
        let used = Set(routes.map(\.source))
        var sources = machine.facts.registries.map(\.text).filter(used.contains)
        // The users' go may use the node although root's does not.
        if machine.clients.contains(.go) { sources.append(UpstreamReach.modules) }
        if machine.task == .update {
            let suspects = try? ask(about: []).result(until: .now + Self.replyTime)?.get().suspects
            sources = sources.filter((suspects ?? []).contains)
        }
        guard !sources.isEmpty else { return }
        do { describe(try probe(sources), of: sources) } catch {
            unchecked.append(SettingsError.printable("the upstreams, because \(error)"))
        }
    }

    private func ask(
        about sources: [String], within timeout: Duration = timeout, advice: [String: String]? = nil
    )
        -> BlockingTask<BypassMonitor.Reply>
    {
        let query = BypassMonitor.Query(
            sources: sources, timeoutMilliseconds: UInt16(timeout / .milliseconds(1)), advice: advice)
        return BlockingTask { [call, directory = machine.dataDirectory] in try await call(directory, query) }
    }

    private func results(of task: BlockingTask<BypassMonitor.Reply>, within timeout: Duration) throws
        -> [String: UpstreamReach]
    {
        guard let reply = try task.result(until: .now + timeout + Self.replyTime)?.get() else {
            throw CommandFailure(.unavailable, "the node does not answer")
        }
        return reply.upstreams
    }

    private func tryRoutes(to sources: [String]) -> RouteTrials {
        RouteTrials(routes.filter { sources.contains($0.source) }, within: Self.timeout)
    }

    private mutating func probe(_ sources: [String]) throws -> [String: UpstreamReach] {
        let first = ask(about: sources)
        let isSlow = first.result(until: .now + Self.headStart) == nil
        let early = isSlow ? tryRoutes(to: sources) : nil
        var found = try results(of: first, within: Self.timeout)
        let failed = sources.filter { found[$0]?.state == .unreachable }
        guard !failed.isEmpty else { return found }
        let trials = early ?? tryRoutes(to: failed)
        var advice: [String: String] = [:]
        for source in failed {
            advice[source] = trials.workingRoute(to: source)?.advice(
                isThroughParent: found[source]?.isThroughParent == true)
        }
        guard !advice.isEmpty else { return found }
        let second = ask(about: advice.keys.sorted(), within: Self.confirmationTimeout, advice: advice)
        found.merge(try results(of: second, within: Self.confirmationTimeout)) { $1 }
        var findings: [String: BypassLedger.Finding] = [:]
        for (source, advice) in advice where found[source]?.state == .unreachable {
            findings[source] = .init(
                cause: SettingsError.printable(found[source]?.reason ?? ""), advice: advice)
        }
        bypassed = Set(findings.keys)
        problems = BypassLedger.problems(for: findings)
        return found
    }

    private mutating func describe(_ results: [String: UpstreamReach], of sources: [String]) {
        func group(_ state: UpstreamReach.State) -> (names: String, reason: String)? {
            let found = sources.filter { results[$0]?.state ?? .unknown == state && !bypassed.contains($0) }
            guard let first = found.first else { return nil }
            let reason =
                results[first]?.reason ?? "the running node does not serve it; run: sudo edgenode reload"
            return (found.abbreviatedList(limit: 3), SettingsError.printable(reason))
        }
        if let reached = group(.reached) {
            checked.append("the node reaches the upstreams of \(reached.names)")
        }
        if let unknown = group(.unknown) {
            unchecked.append("the upstreams of \(unknown.names), because \(unknown.reason)")
        }
        if let down = group(.unreachable) {
            notes.append(
                "the node serves only cached content of \(down.names) at present, because \(down.reason)")
        }
    }
}
