import ChunkStore
import FeatureSettings
import GoModule
import Logging
import Problems
import PullThrough
import Support
import Synchronization
import Upstream

/// A caching, verifying proxy for one checksum database. A lookup is stored and trusted only after it is
/// verified to be in a tree that the database signed and that is consistent with every tree seen before
/// (golang.org/ref/mod, "Checksum database"; docs/go-modules.md).
///
/// The served tree head does not change while it covers the requested records. All lookups then share one
/// head, and a new client finds every tile that it needs even while the database is unreachable.
package final class SumDB: Sendable {
    typealias Answer = Result<SumDBLookup, SumDBFailure>

    package let configuration: SumDBConfiguration
    let sumStore: SumDBStore
    let source: StoreFirstSource
    package let client: SumDBClient
    package let cache: Mutex<SumDBCache>
    private let lookups = SingleFlight<ModuleIdentity, Answer>()
    let advances = SingleFlight<String, Void>()
    let lastFailedAdvance = Mutex<ContinuousClock.Instant?>(nil)
    private let misses: NegativeCache
    private let nextWatch = Mutex(Watch())
    /// A neighbor's tree head that could not be linked to this node's without the database.
    let unlinkedHead = Mutex<[UInt8]?>(nil)
    private let audit: any AuditLog
    package let logger: Logger

    init(
        _ configuration: SumDBConfiguration, coordinator: FetchCoordinator, pool: UpstreamPool,
        missFor: Duration, audit: any AuditLog, logger: Logger
    ) async throws {
        self.configuration = configuration
        self.audit = audit
        self.logger = logger
        sumStore = SumDBStore(configuration, coordinator: coordinator, logger: logger)
        source = StoreFirstSource(
            name: configuration.name, upstream: configuration.upstream, parents: configuration.parents,
            responseTimeout: configuration.responseTimeout, relays: SumDBProxies(configuration.relays),
            prefersRelays: configuration.prefersRelays,
            pool: pool, sumStore: sumStore, peers: coordinator.peers)
        let isAskedDirectly = configuration.parents.allSatisfy { $0.base.origin == .site }
        pool.checkTogether(configuration.parents + (isAskedDirectly ? [configuration.upstream] : []))
        client = SumDBClient(
            verifier: configuration.verifier, head: try await sumStore.newestHead(configuration.verifier),
            source: source)
        let served = try await sumStore.served(configuration.verifier)
        cache = Mutex(
            SumDBCache(served: served?.head, servedSizes: served?.sizes ?? []))
        misses = NegativeCache(lifetime: missFor, limit: 10_000)
    }

    /// The tree head that is served with lookups.
    var served: SignedTreeHead? { cache.withLock { $0.served } }

    /// Returns a verified lookup from the cache or the database. Concurrent callers share one request.
    func lookup(_ module: ModuleIdentity) async -> Answer {
        if let cached = await sumStore.lookup(module) { return .success(cached) }
        let name = try? SumDBStore.lookupName(configuration.name, module)
        if let name, let refusal = misses.refusal(for: name, now: .now) {
            return .failure(.upstream(.refused(refusal)))
        }
        do {
            let ask = RequestChain.carrying {
                let start = ContinuousClock.now
                let answer = await ActiveLeases.during { await self.ask(module) }
                if let name, case .failure(.upstream(.refused(let refusal))) = answer, refusal.isNotFound {
                    let duration = NegativeCache.span(after: .now - start, atLeast: Self.shortestMiss)
                    self.misses.remember(refusal, for: name, duration: duration, now: .now)
                }
                return answer
            }
            return try await lookups.run(module, ask).0
        } catch {
            return .failure(.upstream(.cancelled))
        }
    }

    private func ask(_ module: ModuleIdentity) async -> Answer {
        if let given = await source.lookupFromPeers(module) {
            switch await verify(given.bytes, of: module) {
            case .success(let lookup): return .success(lookup)
            case .failure(.invalid(let reason)):
                if await !contradicts(given.bytes) {
                    await source.peers?.sentBadData(
                        given.peer, what: "sent an invalid lookup response for \(module): \(reason)")
                }
            case .failure: break
            }
            // The tiles from peers may be the bad data, so retry without peers.
            return await StoreFirstSource.$asksPeers.withValue(false) { await askDatabase(module) }
        }
        return await askDatabase(module)
    }

    /// Returns whether a peer's response has a signed head that contradicts this node's head. In that case
    /// the database has shown different trees to two nodes: this raises the alarm, and the peer is not at
    /// fault.
    private func contradicts(_ answer: [UInt8]) async -> Bool {
        guard let lookup = try? SumDBLookup(parsing: answer) else { return false }
        do {
            try await StoreFirstSource.$asksPeers.withValue(false) {
                _ = try await client.merge(lookup.note)
            }
            return false
        } catch let error as SumDBError where error.isSecurityIncident {
            _ = failure(error)
            return true
        } catch {
            return false
        }
    }

    private func askDatabase(_ module: ModuleIdentity) async -> Answer {
        do {
            return await verify(try await source.lookup(module), of: module)
        } catch {
            return .failure(failure(error))
        }
    }

    private func verify(_ answer: [UInt8], of module: ModuleIdentity) async -> Answer {
        do {
            let lookup = try SumDBLookup(parsing: answer)
            if let served, lookup.record < served.size {
                _ = try await client.verify(lookup, of: module, under: served)
                watch(lookup.note)
            } else {
                let record = try await client.verify(answer, of: module)
                cache.withLock { $0.offer(record.head) }
            }
            await keep(lookup, of: module)
            await advanceSoon()
            return .success(lookup)
        } catch UpstreamFailure.refused(let refusal) {
            // A missing tile does not mean that the module is unknown.
            return .failure(
                .invalid(
                    "failed to fetch the checksum database data needed to verify the record: \(UpstreamFailure.refused(refusal))"
                ))
        } catch {
            return .failure(failure(error))
        }
    }

    /// Stores a verified lookup. If that fails, the lookup is still valid, and is fetched again next time.
    private func keep(_ lookup: SumDBLookup, of module: ModuleIdentity) async {
        do {
            try await sumStore.keep(lookup, of: module)
            cache.withLock { $0.insert(record: lookup.record) }
        } catch {
            logger.log(
                level: .ofUnstored(error),
                "\(configuration.name): failed to store the record of \(module): \(error)")
        }
    }

    /// Returns the served tree head. If there is none yet, fetches the latest head and serves it.
    func latest() async -> Result<SignedTreeHead, SumDBFailure> {
        if let served { return .success(served) }
        do {
            let head = try await fetchLatest()
            cache.withLock { $0.offer(head) }
            await advance()
            return .success(served ?? head)
        } catch {
            return .failure(failure(error))
        }
    }

    /// Returns the database's latest head or, if the database does not provide it, the newest valid head of peers.
    private func fetchLatest() async throws -> SignedTreeHead {
        let note: [UInt8]
        do { note = try await source.latest() } catch {
            var newest: SignedTreeHead?
            for note in await source.headsFromPeers() {
                do { newest = try await client.merge(note) } catch let error as SumDBError
                    where error.isSecurityIncident
                {
                    throw error
                } catch {
                    logger.debug("\(configuration.name): cannot use a peer's tree head: \(error)")
                }
            }
            guard let newest else { throw error }
            return client.head ?? newest
        }
        return try await client.merge(note)
    }

    /// Returns the response for a cached lookup under the served head, or nil if that head cannot verify it
    /// yet.
    package func answer(_ lookup: SumDBLookup) -> [UInt8]? {
        let tiles = sumStore.tiles
        return cache.withLock { $0.answer(lookup, tileStore: tiles) }
    }

    /// Like `answer(_:)`, but also looks in the store for tiles from earlier runs.
    func provenAnswer(_ lookup: SumDBLookup) async -> [UInt8]? {
        if let answer = answer(lookup) { return answer }
        guard let served, lookup.record < served.size else { return nil }
        await sumStore.find(SumDBCache.tiles(for: served.head, records: [lookup.record], olderSizes: []))
        return answer(lookup)
    }

    /// Checks a head that is not needed yet against the newest known head, in the background. Otherwise a
    /// fork would go unnoticed for as long as the served head covers the requested records.
    private func watch(_ note: [UInt8]) {
        let known = client.head?.note
        guard note != known, nextWatch.withLock({ $0.begin(now: .now, every: Self.watchEvery) }) else {
            return
        }
        // Checking a neighbor's head instead lets the two nodes verify each other's records again.
        let note = unlinkedHead.withLock { $0.take() } ?? note
        Task {
            do {
                try await client.merge(note)
            } catch {
                _ = failure(error)
            }
        }
    }

    func failure(_ error: any Error) -> SumDBFailure {
        switch error {
        case let failure as UpstreamFailure: return .upstream(failure)
        case let error as SumDBError:
            if error.isSecurityIncident {
                logger.problems.record(
                    Problem(.sumdbForked, subject: configuration.name, ["reason": "\(error)"]))
                audit.record(AuditEvent(.policy, configuration.name, reason: "\(error)"))
            } else {
                logger.error("\(configuration.name) sent a response that failed verification: \(error)")
            }
            return .invalid("\(error)")
        default: return .store("\(error)")
        }
    }
}

extension SumDB {
    /// The minimum interval between checks of newer heads. Each check fetches a few tiles when the tree's
    /// right edge has moved, and large databases grow constantly.
    static let watchEvery: Duration = .seconds(600)

    /// The minimum time for which a "not found" from the database is cached.
    private static let shortestMiss: Duration = .seconds(2)

    /// Rate-limits the checks of newer heads.
    private struct Watch {
        private var last: ContinuousClock.Instant?

        mutating func begin(now: ContinuousClock.Instant, every: Duration) -> Bool {
            if let last, now - last < every { return false }
            last = now
            return true
        }
    }
}

/// The reason why a checksum database could not be queried or its response was rejected.
enum SumDBFailure: Error, Sendable {
    case upstream(UpstreamFailure)
    case invalid(String)
    case store(String)
}
