import ChunkStore
import Logging
import PeerExchange
import Support
import Synchronization
import Upstream

/// Executes `NamePlan` against the store, upstreams and peers. It fetches, caches and refreshes all small
/// named resources, and serves fallbacks while upstream is unreachable.
package final class NamePuller: Sendable {
    package struct Settings: Sendable {
        /// How long a client waits for upstream to revalidate a cached entry.
        let timeout: Duration
        /// The maximum time for which a "not found" response is cached. The resource may be about to be
        /// published.
        let missFor: Duration
        /// The minimum time for which it is cached. Within these bounds, the time is ten times upstream's
        /// response time.
        let missForAtLeast: Duration
        /// The maximum number of cached "not found" responses, separately for anonymous requests and for the
        /// node's credentials.
        let missesAtMost: Int

        package init(
            timeout: Duration, missFor: Duration, missForAtLeast: Duration, missesAtMost: Int
        ) {
            (self.timeout, self.missFor, self.missesAtMost) = (timeout, missFor, missesAtMost)
            self.missForAtLeast = missForAtLeast
        }
    }

    /// The key by which concurrent requests share one upstream request.
    private struct Query: Hashable {
        let name: ReferenceName
        let requester: UpstreamIdentity
    }

    private struct Reply: Sendable {
        let result: Result<NamedContent, FetchFailure>
        let requester: UpstreamIdentity
    }

    private static let slowFor = Duration.seconds(30)
    /// Replaces `Settings.timeout` for resources that are always revalidated, as long as upstream answers probes.
    private static let extendedTimeout = Duration.seconds(15)

    private let coordinator: FetchCoordinator
    private let settings: Settings
    private let logger: Logger
    private let misses: ScopedNegativeCache
    private let refusals: PersistentNegativeCache
    private let questions = SingleFlight<Query, Result<NamedContent, FetchFailure>>()
    /// For each upstream, the names that timed out, and the time until which clients do not wait for them
    /// again. Once several names have timed out, clients do not wait for that upstream at all.
    private let slow = Mutex<[String: (names: Set<ReferenceName>, until: ContinuousClock.Instant)]>([:])

    package init(_ settings: Settings, coordinator: FetchCoordinator, logger: Logger) {
        (self.settings, self.coordinator, self.logger) = (settings, coordinator, logger)
        misses = ScopedNegativeCache(lifetime: settings.missFor, limit: settings.missesAtMost)
        refusals = PersistentNegativeCache(coordinator: coordinator, logger: logger)
    }

    /// The number of lookups that are waiting for a fetch, including those that share one.
    package var waiterCount: Int { questions.waiterCount }

    /// Returns the content to serve for a resource.
    /// - Parameters:
    ///   - cached: the cached content, if the client may read it.
    ///   - mayAsk: false to use only the local cache.
    ///   - isRefresh: whether to revalidate mutable content even if it is fresh.
    package func answer(
        _ resource: some NamedResource, cached: NamedContent?, mayAsk: Bool = true, isRefresh: Bool = false
    ) async -> NamedResult {
        var plan = plan(resource, cached)
        if isRefresh {
            misses.forget(resource.name)
            plan.cached?.expire()
        }
        let isSlow = isSlow(resource) || cached != nil && resource.isSilent && !resource.isUnreachable
        let step = plan.step(mayAsk: mayAsk, isSlow: isSlow)
        if step == .ask {
            var suspected: UntrustedHolders?
            if cached == nil, resource.isLongUnreachable || resource.isSilent,
                let answer = await substitute(
                    for: resource, nil, plan, .none,
                    "\(Upstream.displayName(resource.upstream)) is unreachable", &suspected)
            {
                RequestChain.detached { await self.ask(resource) }
                return answer
            }
            guard cached == nil else {
                return await answer(resource, cached, plan, await askSoon(resource, isRefresh: isRefresh))
            }
            let asked = OneShot<Reply>()
            RequestChain.detached { asked.fulfil(await self.ask(resource, isRefresh: isRefresh)) }
            if await isSilent(resource, asked),
                let answer = await substitute(
                    for: resource, nil, plan, .none,
                    "\(Upstream.displayName(resource.upstream)) is not responding", &suspected)
            {
                return answer
            }
            let reply = try? await asked.value()
            return await answer(
                resource, nil, plan, reply ?? Reply(result: .failure(.cancelled), requester: .anonymous))
        }
        if step == .serveAndAsk { RequestChain.detached { await self.ask(resource) } }
        guard let cached else { return .failed(.notCached) }
        if plan.cached?.isFresh == true { return .found(cached, stale: nil) }
        guard isSlow || resource.isUnreachable else { return stale(cached, outage: nil) }
        let outage = "\(Upstream.displayName(resource.upstream)) \(isSlow ? "timed out" : "failed") recently"
        var suspected: UntrustedHolders?
        if mayAsk, let answer = await substitute(for: resource, cached, plan, .none, outage, &suspected) {
            return answer
        }
        return stale(await resource.completed(cached) ?? cached, outage: outage)
    }

    /// Returns upstream's result, or a fallback if upstream failed.
    private func answer(
        _ resource: some NamedResource, _ cached: NamedContent?, _ plan: NamePlan, _ reply: Reply
    ) async -> NamedResult {
        let failure: FetchFailure
        switch reply.result {
        case .success(let content): return .found(content, stale: nil)
        // The client disconnected.
        case .failure(let reason) where Task.isCancelled: return .failed(reason)
        case .failure(let reason): failure = reason
        }
        let verdict = resource.verdict(of: failure)
        var suspected: UntrustedHolders?
        // The site's nodes decide what a client node may serve.
        if case .upstream(.refused(let refusal)) = failure, refusal.isDenialBySite { return .failed(failure) }
        if let answer = await substitute(
            for: resource, cached, plan, verdict, "\(failure)", asNode: reply.requester == .node, &suspected)
        {
            guard case .found(let content, var stale) = answer, case .upstream(let reason) = failure else {
                return answer
            }
            stale?.isNobodyThere = reason.isNobodyThere
            return .found(content, stale: stale)
        }
        if let cached, verdict == .missing {
            if let warning = await resource.gone(cached, for: reply.requester) {
                return stale(cached, outage: warning)
            }
        }
        if verdict == .missing, let content = await resource.retained() {
            return stale(content, outage: "the upstream no longer has it")
        }
        if let suspected, case .upstream(let reason) = failure {
            logger.warning("cannot resolve \(resource.name) without the upstream: \(suspected)")
            return .failed(.unvouched(reason, holders: suspected))
        }
        return .failed(failure)
    }

    /// Returns a fallback for upstream's response, or nil if there is none.
    /// - Parameter suspected: set to the peers whose statements were not trusted.
    private func substitute(
        for resource: some NamedResource, _ cached: NamedContent?, _ plan: NamePlan,
        _ verdict: NamePlan.Verdict, _ outage: String, asNode: Bool = true,
        _ suspected: inout UntrustedHolders?
    ) async -> NamedResult? {
        var cached = cached
        for resort in plan.fallbackSources(after: verdict, asNode: asNode) {
            switch resort {
            case .statement:
                guard let resolver = NameResolver(resource, in: coordinator) else { continue }
                switch await resolver.resolve() {
                case .found(let content, let isStored):
                    if isStored { resource.stored(content, as: nil) }
                    return stale(await resource.completed(content) ?? content, outage: outage)
                case .notFound(let refusal, _):
                    if let content = await resource.completed(nil) { return stale(content, outage: outage) }
                    return notFound(refusal, resource, outage)
                case .untrusted(let holders):
                    if cached == nil, let content = await ActiveLeases.during({ await shared(resource) }) {
                        return stale(await resource.completed(content) ?? content, outage: outage)
                    }
                    suspected = holders
                case .unchanged: cached = await current(cached, of: resource)
                }
            case .cached:
                if let content = await resource.completed(cached) { return stale(content, outage: outage) }
            case .refusal:
                var refusal: UpstreamErrorResponse?
                if resource.keepsRefusals {
                    refusal = await refusals.last(of: resource.name, isPrivate: resource.isPrivate)
                }
                if refusal == nil { refusal = await resource.inferredNotFound() }
                if let refusal { return notFound(refusal, resource, outage) }
            }
        }
        return nil
    }

    /// Returns the node's content for a name after the peers were asked, during which another request or a copy
    /// may have replaced `cached`. Returns nil if the node's answer is "not found".
    private func current(_ cached: NamedContent?, of resource: some NamedResource) async -> NamedContent? {
        guard resource.isMutable, let own = try? await coordinator.ownAnswer(for: resource.name) else {
            return cached
        }
        if own.isNotFound { return nil }
        // The client is known to have access to the visibility of `cached`.
        guard own.reference.digest != cached?.reference.digest,
            let content = await coordinator.content(resource.name),
            content.reference.access == .public || cached?.reference.access == .private
        else { return cached }
        return content
    }

    private func notFound(_ refusal: UpstreamErrorResponse, _ resource: some NamedResource, _ outage: String)
        -> NamedResult
    {
        logger.notice("serving a cached not-found response for \(resource.name): \(outage)")
        return .failed(.upstream(.refused(refusal)), isKept: true)
    }

    private func plan(_ resource: some NamedResource, _ cached: NamedContent?) -> NamePlan {
        NamePlan(
            cached: cached.map { cached in
                NamePlan.Cached(
                    age: coordinator.age(of: cached.reference),
                    lifetime: resource.lifetime(of: cached.reference),
                    needsRevalidation: cached.reference.needsRevalidation,
                    isImported: cached.reference.origin == .imported)
            })
    }

    private func stale(_ content: NamedContent, outage: String?) -> NamedResult {
        coordinator.metrics.stale.add()
        if let outage { logger.notice("serving stale \(content.reference.name): \(outage)") }
        return .found(content, stale: Staleness(age: coordinator.age(of: content.reference), outage: outage))
    }

    // MARK: upstream requests

    /// Returns whether a request to upstream would probably be slow. A recently cached "not found" is
    /// available at once.
    private func isSlow(_ resource: some NamedResource) -> Bool {
        let upstream = resource.upstream
        let isSlow = slow.withLock { slow in
            guard let known = slow[upstream], known.until > .now else { return false }
            return known.names.count > 1 || known.names.contains(resource.name)
        }
        return isSlow && !misses.contains(resource.name)
    }

    /// Returns whether upstream is completely unresponsive while `asked`, a request with no cached fallback,
    /// is pending.
    private func isSilent(_ resource: some NamedResource, _ asked: OneShot<Reply>) async -> Bool {
        let start = ContinuousClock.now
        // Most responses arrive long before an upstream counts as silent, and need no tasks to watch them.
        if (try? await asked.value(within: .milliseconds(500))) != nil { return false }
        let isSilent = OneShot<Bool>()
        let waiting = Task { if (try? await asked.value()) != nil { isSilent.fulfil(false) } }
        let watching = Task { isSilent.fulfil(await resource.isSilent(since: start)) }
        defer {
            waiting.cancel()
            watching.cancel()
        }
        return (try? await isSilent.value()) ?? false
    }

    /// Returns upstream's reply if it arrives within the timeout. A later reply is cached for the next
    /// request.
    private func askSoon(_ resource: some NamedResource, isRefresh: Bool) async -> Reply {
        // Fulfilled with nil if upstream is unresponsive.
        let reply = OneShot<Reply?>()
        RequestChain.detached { reply.fulfil(await self.ask(resource, isRefresh: isRefresh)) }
        let (upstream, start) = (resource.upstream, ContinuousClock.now)
        let watching = Task { if await resource.isSilent(since: start) { reply.fulfil(nil) } }
        defer { watching.cancel() }
        let timeout = resource.isAlwaysRevalidated ? Self.extendedTimeout : settings.timeout
        do {
            if let said = try await reply.value(within: timeout) {
                slow.withLock { $0[upstream] = nil }
                return said
            }
            // The circuit breaker shortens later waits, and notices the end of the outage sooner than `slow`.
            if resource.isAlwaysRevalidated {
                let outage = UpstreamFailure.timeout(
                    upstream: upstream, phase: .waiting, after: settings.timeout)
                return Reply(result: .failure(.upstream(outage)), requester: .anonymous)
            }
        } catch {
            guard !Task.isCancelled else { return Reply(result: .failure(.cancelled), requester: .anonymous) }
        }
        slow.withLock { slow in
            var names = slow[upstream].flatMap { $0.until > .now ? $0.names : nil } ?? []
            if names.count < 2 { names.insert(resource.name) }
            slow[upstream] = (names, .now + Self.slowFor)
        }
        let late = UpstreamFailure.timeout(upstream: upstream, phase: .waiting, after: timeout)
        return Reply(result: .failure(.upstream(late)), requester: .anonymous)
    }

    @discardableResult
    private func ask(_ resource: some NamedResource, isRefresh: Bool = false) async -> Reply {
        var requester = await resource.requester()
        while true {
            let question = Query(name: resource.name, requester: requester)
            let result: Result<NamedContent, FetchFailure>
            do {
                let fetch = RequestChain.carrying { [requester] in
                    await ActiveLeases.during {
                        await self.fetch(resource, as: requester, isRefresh: isRefresh)
                    }
                }
                var (answer, joined) = try await questions.run(question, fetch)
                if joined, resource.isAlwaysRevalidated {
                    // The shared request may predate a push that this client has seen; the next one cannot.
                    switch answer {
                    case .failure(let failure) where resource.verdict(of: failure) != .missing: break
                    default: (answer, joined) = try await questions.run(question, fetch)
                    }
                }
                result = joined ? answer.map(\.joined) : answer
            } catch {
                return Reply(result: .failure(.cancelled), requester: requester)
            }
            guard case .failure(let failure) = result,
                let other = resource.requester(after: failure, to: requester)
            else { return Reply(result: result, requester: requester) }
            requester = other
        }
    }

    private func fetch(
        _ resource: some NamedResource, as requester: UpstreamIdentity, isRefresh: Bool
    ) async -> Result<NamedContent, FetchFailure> {
        let cached = await StoreUse.unrecorded { await coordinator.content(resource.name) }
        // Another request may have stored the content since this one checked the cache.
        if !isRefresh, let cached, requester == .node || cached.reference.access == .public,
            plan(resource, cached).step() == .serve
        {
            return .success(cached)
        }
        // While upstream is unreachable, cached content takes precedence over its last "not found".
        if !resource.isAlwaysRevalidated, cached == nil || !resource.isUnreachable {
            do throws(FetchFailure) { try misses.check(resource.name, as: requester) } catch {
                return .failure(error)
            }
        }
        let start = ContinuousClock.now
        do throws(FetchFailure) {
            let content = try await resource.fetch(as: requester, over: cached)
            misses.forget(resource.name)
            let isStored = await record(AnswerID(content.reference.digest), of: resource, since: start) {
                record in
                let isStored = await coordinator.keep(content.recorded(record, under: resource.name))
                if resource.keepsRefusals { await refusals.forget(resource.name) }
                return isStored
            }
            if isStored { resource.stored(content, as: requester) }
            return .success(content)
        } catch {
            if resource.verdict(of: error) == .missing, case .upstream(.refused(let refusal)) = error {
                let duration = NegativeCache.span(since: start, atLeast: settings.missForAtLeast)
                misses.remember(refusal, of: resource.name, as: requester, duration: duration)
                // A client's own credentials may grant less access than those of others.
                let isClients = if case .client = requester { true } else { false }
                let mayBeHidden = requester != .node && cached?.reference.access == .private
                if resource.keepsRefusals, !isClients, !mayBeHidden {
                    _ = await record(.notFound, of: resource, since: start) { record in
                        await refusals.keep(
                            refusal, of: resource.name, isPrivate: resource.isPrivate, record: record)
                        return true
                    }
                }
            }
            return .failure(error)
        }
    }

    /// Stores upstream's response through `write`, with a record if the name is mutable.
    private func record(
        _ answer: AnswerID, of resource: some NamedResource, since start: ContinuousClock.Instant,
        write: (NameRecord?) async -> Bool
    ) async -> Bool {
        guard resource.isMutable else { return await write(nil) }
        return await coordinator.recordUpstream(answer, for: resource.name, since: start, write: write)
    }

    /// Returns the entries that several peers' lists have in common. The lists were fetched at different
    /// times, so no two need be equal. The result may change soon and is not cached.
    private func shared(_ resource: some NamedResource) async -> NamedContent? {
        guard let sharing = resource.sharing, let limit = resource.statedLimit, let peers = coordinator.peers
        else { return nil }
        var lists: [PeerFile] = []
        var oldest: Reference?
        for statement in await peers.statements(of: resource.name).prefix(8) {
            let said = statement.reference
            let ask = ContentRequest(.blob(said.digest), under: resource.link(to: said.digest))
            guard let signer = statement.signers.first,
                let file = await peers.whole(ask, limit: Int(limit), at: signer),
                Digest(said.digest.algorithm, of: file.bytes) == said.digest
            else { continue }
            lists.append(file)
            var next = oldest.map { $0.checked < said.checked ? $0 : said } ?? said
            if said.access == .private || oldest?.access == .private { next.access = .private }
            oldest = next
        }
        guard let first = lists.first, let oldest, let bytes = sharing(lists.map(\.bytes)) else { return nil }
        let file = PeerFile(bytes: bytes, metadata: first.metadata, peer: first.peer)
        guard var content = await resource.content(of: oldest, file) else { return nil }
        (content.reference.learned, content.reference.checked) = (oldest.learned, oldest.checked)
        return content
    }
}

extension NamedContent {
    /// Returns the content with `record` in its reference for `name`.
    fileprivate func recorded(_ record: NameRecord?, under name: ReferenceName) -> NamedContent {
        var content = self
        if reference.name == name { content.reference.record = record }
        for index in others.indices where others[index].name == name { content.others[index].record = record }
        return content
    }

    /// The content as served to requests that joined another request's fetch.
    fileprivate var joined: NamedContent {
        var content = self
        if source != .local { content.source = .inFlight }
        return content
    }
}
