import OCI
import OCIClient
import Routing
import Support
import Upstream

/// Finds out whether the node reaches its upstreams, with one request to each that costs no quota. A parent is asked to
/// do the same. The requests change neither the `UpstreamHealth` nor the metrics.
package struct UpstreamProbe: Sendable {
    package static let path = "/api/v1/upstreams"
    package static let timeoutLimit = Duration.seconds(15)
    static let sourceLimit = 300
    /// A parent must answer this much sooner than its child, which also ends a loop of parents.
    private static let hopTime = Duration.milliseconds(500)

    let directory: RegistryDirectory
    private let registries: RegistryClient
    private let modules: UpstreamList
    private let parents: [Upstream]
    private let transport: any UpstreamTransport
    let clock: any MonotonicClock

    package init(
        directory: RegistryDirectory, registries: RegistryClient, modules: UpstreamList, parents: [Upstream],
        pool: UpstreamPool
    ) {
        self.directory = directory
        self.registries = registries
        self.modules = modules
        self.parents = parents
        transport = pool.transport
        clock = pool.clock
    }

    /// Returns the results by source. Sources that the node does not serve are left out.
    package func reach(_ sources: [String], within timeout: Duration) async -> [String: UpstreamReach] {
        var results: [String: UpstreamReach] = [:]
        var candidates: [String: [Upstream]] = [:]
        for source in sources.prefix(Self.sourceLimit) {
            guard let upstreams = upstreams(of: source) else { continue }
            if upstreams.isEmpty {
                results[source] = UpstreamReach(source == UpstreamReach.modules ? .unused : .reached)
            } else {
                // The site's result is never `unreachable`, so no later upstream counts.
                let last = upstreams.firstIndex { $0.base.origin == .site } ?? upstreams.count
                candidates[source] = Array(upstreams.prefix(last + 1))
            }
        }
        let deadline = clock.now + min(timeout, Self.timeoutLimit)
        return results.merging(await reach(candidates, until: deadline)) { $1 }
    }

    /// Returns the upstreams that the node tries while each one before is down, and none for a hosted registry.
    func upstreams(of source: String) -> [Upstream]? {
        guard source != UpstreamReach.modules else {
            let last = modules.entries.firstIndex { !$0.fallsBackOnAnyError } ?? modules.entries.count
            return Array(modules.upstreams.prefix(last + 1))
        }
        guard let host = try? RegistryHost(source) else { return nil }
        if directory.hosts.contains(host) {
            return directory.upstreams.contains { $0.hosted != nil } ? [] : parents
        }
        let listed = directory.upstream(host)
        guard listed?.hosted == nil else { return [] }
        return registries.connection(to: listed?.host ?? host)?.endpoints.map(\.upstream)
    }

    /// Asks all candidates at once, because a silent one takes the whole time.
    private func reach(_ candidates: [String: [Upstream]], until deadline: ContinuousClock.Instant) async
        -> [String: UpstreamReach]
    {
        await withTaskGroup(of: (Upstream, [String: UpstreamReach]).self) { group in
            for upstream in Set(candidates.values.joined()) {
                let sources = candidates.filter { $0.value.contains(upstream) }.keys.sorted()
                group.addTask { (upstream, await ask(upstream, about: sources, until: deadline)) }
            }
            var answers: [Upstream: [String: UpstreamReach]] = [:]
            var results: [String: UpstreamReach] = [:]
            while results.count < candidates.count, let (upstream, answer) = await group.next() {
                answers[upstream] = answer
                for (source, upstreams) in candidates {
                    results[source] = Self.result(of: upstreams.map { answers[$0]?[source] })
                }
            }
            group.cancelAll()
            return results
        }
    }

    /// Returns the answer of the first upstream that is not down, or else the first failure. Returns nil while the answer
    /// that decides is missing.
    private static func result(of answers: [UpstreamReach?]) -> UpstreamReach? {
        let index = answers.firstIndex { $0?.state != .unreachable } ?? 0
        return answers[index]
    }

    private func ask(_ upstream: Upstream, about sources: [String], until deadline: ContinuousClock.Instant)
        async -> [String: UpstreamReach]
    {
        let name = Upstream.displayName(upstream.name)
        let answer = OneShot<Result<[String: UpstreamReach], UpstreamFailure>>()
        // A lookup in the DNS cannot be cancelled, so the deadline must not wait for the request.
        let request = Task {
            do throws(UpstreamFailure) {
                if !upstream.isParent, let source = sources.first {
                    try await ProbeTransport(transport, for: source).probe(upstream)
                }
                let told = upstream.isParent ? try await askParent(upstream, about: sources, deadline) : [:]
                answer.fulfil(.success(told))
            } catch {
                answer.fulfil(.failure(error))
            }
        }
        defer { request.cancel() }
        var isUnverified = false
        var told: [String: UpstreamReach] = [:]
        var others = UpstreamReach(.unreachable, reason: "\(name) does not answer")
        switch try? await answer.value(until: deadline, clock: clock) {
        case .success(let results) where upstream.isParent:
            told = results.mapValues { result in
                UpstreamReach(result.state, reason: result.reason.map { "\(name) says: \($0.prefix(400))" })
            }
            others = UpstreamReach(.unknown, reason: "\(name) does not tell this node")
        case .success: others = UpstreamReach(.reached)
        case .failure(.refused(let refusal)) where upstream.isParent && refusal.status < 500:
            let cause = [401, 403].contains(refusal.status) ? "refuses to tell" : "runs an older release"
            others = UpstreamReach(.unknown, reason: "\(name) \(cause)")
        case .failure(let failure):
            others.reason = "\(failure)"
            isUnverified = failure.isFailedVerification
        case nil: break
        }
        // A client node then fetches for itself, and says nothing about the way that it normally takes.
        if upstream.base.origin == .site, others.state == .unreachable { others.state = .unknown }
        let results = sources.map { source in
            var result = told[source] ?? others
            // The node asks no later server then, and cannot tell whether the client accepts the certificate.
            if isUnverified, isMachineMirror(upstream, of: source) {
                let remedy = "its pulls are not cached until the client has the mirror's CA"
                result = UpstreamReach(.unknown, reason: "\(others.reason ?? name); \(remedy)")
            }
            result.isThroughParent = upstream.isParent ? true : nil
            return (source, result)
        }
        return Dictionary(results) { $1 }
    }

    private func isMachineMirror(_ upstream: Upstream, of source: String) -> Bool {
        guard let host = try? RegistryHost(source), let registry = directory.upstream(host) else {
            return false
        }
        return registry.machineServers == .followed && registry.mirrors.contains(upstream.base)
    }

    private func askParent(_ parent: Upstream, about sources: [String], _ deadline: ContinuousClock.Instant)
        async throws(UpstreamFailure) -> [String: UpstreamReach]
    {
        let milliseconds = Int((deadline - clock.now - Self.hopTime) / .milliseconds(1))
        guard milliseconds > 0 else { return [:] }
        let location = parent.base.appending(Self.path)
        let query = "timeout=\(milliseconds)&sources=\(sources.joined(separator: ","))"
        var request = UpstreamRequest(
            UpstreamURL(origin: location.origin, path: location.path, query: query), limit: 256 << 10)
        request.tls = parent.tls
        let body = try await transport.get(request).body.whole()
        return (try? JSONCoding.decode([String: UpstreamReach].self, from: body)) ?? [:]
    }
}
