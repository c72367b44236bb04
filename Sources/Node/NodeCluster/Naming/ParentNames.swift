import Logging
import OCI
import ProxyFront
import Routing
import Support
import Synchronization
import Upstream

/// Fetches the name table of one parent and caches the latest one. `LinkPlan` decides when, apart from the checks that
/// cache misses make.
final class ParentNames: Sendable {
    /// How long a cache miss waits for the parent. After a slower response, misses stop waiting until the
    /// parent is fast again.
    private static let shortWait = Duration.seconds(2)
    /// How long a request waits if it would fail without the parent's response.
    private static let longWait = Duration.seconds(12)

    private struct Query: Hashable {
        let segments: [RegistryHost]
        /// Whether only the segments are needed, not the whole table.
        let isPartial: Bool
    }

    private struct State {
        var client: ParentNameClient
        var table: NameTable?
        /// The start time of the last completed request, and the time of the last poll of the whole table.
        var lastStart: ContinuousClock.Instant?
        var lastPoll: ContinuousClock.Instant?
        var failure: String?
        var isSlow = false
        /// Whether the parent serves no name table and must be probed name by name.
        var hasNoTable = false
        /// Whether the parent is known to serve a table, so that a 404 comes from a proxy or an ingress.
        var servesTable: Bool
        /// Whether the last request for the whole table succeeded.
        var isCurrent = false
    }

    let parent: Upstream
    private let localHop: RequestChain.Hop
    private let logger: Logger
    private let state: Mutex<State>
    private let inFlight = SingleFlight<Query, Bool>()

    /// - Parameters:
    ///   - table: the stored table.
    ///   - isHeadOffice: whether this node is enrolled at the parent.
    init(
        _ parent: Upstream, client: ParentNameClient, table: NameTable?, isHeadOffice: Bool,
        localHop: RequestChain.Hop, logger: Logger
    ) {
        self.parent = parent
        self.localHop = localHop
        self.logger = logger
        state = Mutex(State(client: client, table: table, servesTable: isHeadOffice))
    }

    var status: NameLearner.ParentStatus {
        state.withLock { state in
            NameLearner.ParentStatus(
                parent: parent, isComplete: state.table?.isComplete == true, isCurrent: state.isCurrent,
                lastFetch: state.lastPoll)
        }
    }

    var table: NameTable? { state.withLock { $0.table } }

    /// The reason why there is no complete table.
    var failure: String {
        state.withLock { state in
            state.failure
                ?? (state.table == nil
                    ? "\(Upstream.displayName(parent.name)) has not responded"
                    : "\(Upstream.displayName(parent.name)) has not reached its own parent")
        }
    }

    /// Switches to the connections and credentials of a new configuration.
    func use(_ client: ParentNameClient) {
        state.withLock { state in
            state.client = client
            state.lastPoll = nil
            state.isCurrent = false
        }
    }

    /// Fetches the whole table.
    /// - Parameter isAnnounced: whether the table has changed, so that a request in flight may be too old.
    func fetchTable(isAnnounced: Bool) async {
        let question = Query(segments: [], isPartial: false)
        let via = RequestChain().via(localHop)
        if isAnnounced {
            _ = await ask(question, via: via)
        } else {
            _ = try? await inFlight.run(question) { await self.ask(question, via: via) }
        }
    }

    /// Queries the parent and waits a bounded time for its response.
    func check(_ check: NameCheck) async {
        let (isRecent, isSlow) = state.withLock { state in
            (state.lastStart.map { .now - $0 < check.maxAge } ?? false, state.isSlow)
        }
        guard !isRecent || check.isRequired else { return }
        let question = Query(segments: check.segments, isPartial: !check.segments.isEmpty)
        let via = RequestChain.current.via(localHop)
        let work: @Sendable () async -> Bool = { await self.ask(question, via: via) }
        guard !isSlow || check.isRequired else { return inFlight.start(question, work) }
        do {
            _ = try await inFlight.run(
                question, within: check.isRequired ? Self.longWait : Self.shortWait, work)
        } catch {
            if !Task.isCancelled { state.withLock { $0.isSlow = true } }
        }
    }

    /// - Returns: whether the parent responded.
    private func ask(_ question: Query, via: String) async -> Bool {
        let start = ContinuousClock.now
        var failure: String?
        var needsHTTPS = false
        do { try await fetch(question, via: via, since: start) } catch {
            failure = "\(error)"
            needsHTTPS = (error as? UpstreamFailure).map(HTTPSOnly.isCause) ?? false
        }
        let isNewFailure = state.withLock { state in
            defer { state.failure = failure }
            state.isSlow = .now - start > Self.shortWait
            state.lastStart = max(state.lastStart ?? start, start)
            if !question.isPartial { state.isCurrent = failure == nil }
            if !question.isPartial || !state.hasNoTable { state.lastPoll = .now }
            // A parent that restarts with TLS is unreachable first.
            return state.failure == nil || needsHTTPS && state.failure != failure
        }
        if let failure, isNewFailure {
            logger.log(
                level: needsHTTPS ? .warning : .notice,
                "failed to fetch registry and module names from the parent \(parent.name); the stored names stay in use",
                metadata: ["reason": "\(failure)"])
        }
        return failure == nil
    }

    private func fetch(_ question: Query, via: String, since start: ContinuousClock.Instant) async throws {
        let (client, known, hasNoTable) = state.withLock { ($0.client, $0.table, $0.hasNoTable) }
        if hasNoTable, question.isPartial { return try await probe(question.segments, client) }
        let table = try await client.table(
            of: parent, segments: question.segments, via: via, mayBeAnonymous: known == nil)
        guard let table else {
            guard !state.withLock({ $0.servesTable }) else {
                throw UpstreamFailure.unable(upstream: parent.name, reason: "its name table was not found")
            }
            try await probe(question.segments + (known?.registries.flatMap(\.shortNames) ?? []), client)
            state.withLock { $0.hasNoTable = true }
            if !hasNoTable {
                logger.notice(
                    "the parent \(parent.name) does not list its registry and module names: upgrade it, so that this node learns its aliases, rewrites and hosted modules"
                )
            }
            return
        }
        state.withLock { state in
            state.hasNoTable = false
            state.servesTable = true
            // Responses may arrive out of order, and a parent that lost its stored names knows less than this
            // node.
            if let last = state.lastStart, last > start, state.table != nil { return }
            if table.isComplete || state.table?.isComplete != true { state.table = table }
        }
    }

    /// Probes a parent that has no name table for its default registry and for which of `segments` are
    /// registries.
    private func probe(_ segments: [RegistryHost], _ client: ParentNameClient) async throws {
        var found: [(segment: RegistryHost?, registry: RegistryHost)] = []
        let asked: [RegistryHost?] = table == nil || segments.isEmpty ? [nil] : []
        for segment in asked + segments.map(Optional.some) {
            if let registry = try await client.registry(of: segment, at: parent) {
                found.append((segment, registry))
            }
        }
        state.withLock { state in
            var table = state.table ?? NameTable()
            table.isComplete = true
            for (segment, registry) in found {
                let isKnown = table.registries.contains { $0.host == registry }
                if segment == registry {
                    if !isKnown { table.registries.append(NameTable.Registry(host: registry)) }
                    continue
                }
                table.registries.removeAll { $0.host == segment }
                table.defaultRegistry = .registry(registry)
                if registry.isShort, !isKnown { table.registries.append(NameTable.Registry(host: registry)) }
            }
            state.table = table
        }
    }
}
