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
        /// The longest that a client waits for an upstream with signs of life, if it can be served without it.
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

    /// Which earlier responses a request to upstream may use.
    enum Urgency {
        /// Those that are still fresh.
        case usual
        /// None of this node's.
        case refresh
        /// None of this node's or of a parent's.
        case current
    }

    /// The key by which concurrent requests share one upstream request.
    private struct Query: Hashable {
        let name: ReferenceName
        let requester: UpstreamIdentity
        let isCurrent: Bool
    }

    struct Reply: Sendable {
        let result: Result<NamedContent, FetchFailure>
        let requester: UpstreamIdentity
    }

    let coordinator: FetchCoordinator
    let settings: Settings
    let logger: Logger
    private let misses: ScopedNegativeCache
    let refusals: PersistentNegativeCache
    private let questions: SharedRequests<Query, Result<NamedContent, FetchFailure>>
    /// When the request was sent whose slow answer a name has last stored.
    private let slowAnswers = Mutex(
        ExpiringCache<ReferenceName, (digest: Digest, sent: ContinuousClock.Instant)>(limit: 256))
    let clock: any MonotonicClock

    package init(_ settings: Settings, coordinator: FetchCoordinator, logger: Logger) {
        (self.settings, self.coordinator, self.logger) = (settings, coordinator, logger)
        clock = coordinator.monotonicClock
        questions = SharedRequests(clock: clock)
        misses = ScopedNegativeCache(lifetime: settings.missFor, limit: settings.missesAtMost, clock: clock)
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
        let urgency: Urgency = isRefresh ? .refresh : .usual
        if isRefresh {
            misses.forget(resource.name)
            plan.cached?.expire()
        }
        let isSilent = cached != nil && resource.isSilent
        let step = plan.step(mayAsk: mayAsk, isSilent: isSilent)
        if step == .ask {
            guard cached != nil else { return await answerUncached(resource, plan, urgency: urgency) }
            return await answer(resource, cached, plan, await askPatiently(resource, urgency: urgency))
        }
        if step == .serveAndAsk { begin(resource) }
        guard let cached else { return .failed(.notCached) }
        if plan.cached?.isFresh == true { return .found(cached, stale: nil) }
        guard isSilent || resource.isUnreachable else { return stale(cached, outage: nil) }
        let outage =
            "\(Upstream.displayName(resource.upstream)) \(isSilent ? "timed out" : "failed") recently"
        var suspected: UntrustedHolders?
        let sources = mayAsk ? plan.fallbackSources(after: .none, asNode: true) : []
        if let answer = await substitute(for: resource, cached, from: sources, outage, &suspected) {
            return answer
        }
        return stale(await resource.completed(cached) ?? cached, outage: outage)
    }

    /// Waits for upstream, unless it cannot answer and the peers or other cached content have an answer.
    private func answerUncached(_ resource: some NamedResource, _ plan: NamePlan, urgency: Urgency) async
        -> NamedResult
    {
        let upstream = Upstream.displayName(resource.upstream)
        // A tag may have been pushed since a peer last missed it, so only upstream's failure justifies "not found".
        let sources =
            resource.takesStatementsWhenSlow ? [.statement] : plan.fallbackSources(after: .none, asNode: true)
        var suspected: UntrustedHolders?
        if resource.isLongUnreachable || resource.isSilent,
            let answer = await substitute(
                for: resource, nil, from: sources, "\(upstream) is unreachable", &suspected)
        {
            begin(resource)
            return answer
        }
        let asked = begin(resource, urgency: urgency)
        let limit = resource.takesStatementsWhenSlow ? settings.timeout : nil
        if await wait(for: asked, to: resource, within: limit) == nil, !Task.isCancelled,
            let answer = await substitute(
                for: resource, nil, from: sources, "\(upstream) is not responding", &suspected)
        {
            return answer
        }
        let reply = try? await asked.value()
        return await answer(
            resource, nil, plan, reply ?? Reply(result: .failure(.cancelled), requester: .anonymous))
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
        let recovery = plan.recovery(after: verdict, asNode: reply.requester == .node)
        if let answer = await substitute(
            for: resource, cached, from: recovery.first, "\(failure)", &suspected)
        {
            return answer
        }
        var sources = recovery.sources
        var isIncident = false
        if let others = recovery.duringIncident,
            await resource.refusesEverybody(whileCached: cached?.reference)
        {
            sources = others
            isIncident = true
        }
        if let answer = await substitute(for: resource, cached, from: sources, "\(failure)", &suspected) {
            guard case .found(let content, var stale) = answer, case .upstream(let reason) = failure else {
                return answer
            }
            stale?.isUpstreamUnusable = reason.isNobodyThere || isIncident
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

    func plan(_ resource: some NamedResource, _ cached: NamedContent?) -> NamePlan {
        var plan = NamePlan(
            cached: cached.map { cached in
                var entry = NamePlan.Cached(
                    age: coordinator.age(of: cached.reference),
                    lifetime: resource.lifetime(of: cached.reference),
                    needsRevalidation: cached.reference.needsRevalidation,
                    isImported: cached.reference.isImported)
                entry.isSecondHand = cached.reference.isFromPeers
                entry.isPublic = cached.reference.access == .public
                return entry
            })
        plan.audience = resource.audience
        plan.clientMayLogIn = resource.clientMayLogIn
        return plan
    }

    // MARK: upstream requests

    func ask(_ resource: some NamedResource, urgency: Urgency) async -> Reply {
        let isCurrent = urgency == .current
        if isCurrent { misses.forget(resource.name) }
        // An earlier request may predate a push that this client has seen, or may have been sent into an outage.
        let needsNewRequest = isCurrent || resource.revalidation == .everyRequest && !resource.isSilent
        var earliest = needsNewRequest ? clock.now : resource.lastRecovery
        if resource.isMutable, !resource.isSilent {
            // A request that has been pending for long may be stuck, while a new one would be answered.
            let recently = clock.now - .seconds(5)
            earliest = max(earliest ?? recently, recently)
        }
        var requester = await resource.requester()
        while true {
            let question = Query(name: resource.name, requester: requester, isCurrent: isCurrent)
            let fetch = RequestChain.carrying { [requester] in
                await ActiveLeases.during {
                    await CurrentLookup.$isActive.withValue(isCurrent) {
                        await self.fetch(resource, as: requester, isRefresh: urgency != .usual)
                    }
                }
            }
            func isFinal(_ answer: Result<NamedContent, FetchFailure>) -> Bool {
                guard case .failure(let failure) = answer else { return false }
                return needsNewRequest && resource.verdict(of: failure) != .missing
            }
            guard
                let (answer, joined) = try? await questions.answer(
                    to: question, sentSince: earliest, isFinal: isFinal, fetch)
            else { return Reply(result: .failure(.cancelled), requester: requester) }
            let result = joined ? answer.map(\.joined) : answer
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
        if resource.revalidation == .whenExpired, cached == nil || !resource.isUnreachable,
            coordinator.lastPassedPush(of: resource.name) == nil
        {
            do throws(FetchFailure) { try misses.check(resource.name, as: requester) } catch {
                return .failure(error)
            }
        }
        let start = clock.now
        do throws(FetchFailure) {
            let content = try await resource.fetch(as: requester, over: cached)
            misses.forget(resource.name)
            if await isOvertaken(resource, over: cached, since: start) { return .success(content) }
            let isStored = await record(AnswerID(content.reference.digest), of: resource, since: start) {
                record in
                let isStored = await coordinator.keep(content.recorded(record, under: resource.name))
                if resource.keepsRefusals { await refusals.forget(resource.name) }
                return isStored
            }
            if let pushed = coordinator.lastPassedPush(of: resource.name), pushed > start {
                await coordinator.expire(resource.name, unless: nil)
            }
            if isStored, resource.isMutable, clock.now - start > .seconds(1) {
                slowAnswers.withLock {
                    $0.set(
                        (content.reference.digest, start), for: resource.name,
                        until: clock.now + .seconds(300))
                }
            }
            if isStored { resource.stored(content, as: requester) }
            return .success(content)
        } catch {
            if resource.verdict(of: error) == .missing, case .upstream(.refused(let refusal)) = error {
                let duration = NegativeCache.span(after: clock.now - start, atLeast: settings.missForAtLeast)
                misses.remember(refusal, of: resource.name, as: requester, duration: duration)
                // A client's own credentials may grant less access than those of others.
                let isClients = if case .client = requester { true } else { false }
                let mayBeHidden = requester != .node && cached?.reference.access == .private
                if resource.keepsRefusals, !isClients, !mayBeHidden, cached?.reference.isImported != true {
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

    /// Returns whether a request that was sent into an outage has returned after a later one has moved the name.
    private func isOvertaken(
        _ resource: some NamedResource, over cached: NamedContent?, since start: ContinuousClock.Instant
    ) async -> Bool {
        guard resource.isMutable, clock.now - start > .seconds(1),
            let current = try? await coordinator.store.peekReference(resource.name)
        else { return false }
        let other = slowAnswers.withLock { $0.value(for: resource.name, now: clock.now) }
        if let other, other.digest == current.digest, other.sent < start { return false }
        return !current.isFromPeers && current.digest != cached?.reference.digest
    }

    /// Stores upstream's response through `write`, with a record if the name is mutable.
    private func record(
        _ answer: AnswerID, of resource: some NamedResource, since start: ContinuousClock.Instant,
        write: (NameRecord?) async -> Bool
    ) async -> Bool {
        guard resource.isMutable else { return await write(nil) }
        return await coordinator.recordUpstream(answer, for: resource.name, since: start, write: write)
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
