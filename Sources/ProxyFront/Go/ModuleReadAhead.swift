import ChunkStore
import DequeModule
import GoModule
import GoProxyCore
import PeerExchange
import PullThrough
import Support
import Synchronization
import Upstream

/// Downloads `.info` and `.mod` files before the go command requests them (docs/go-modules.md).
///
/// A response stays in memory, unverified, until a request takes it in place of its own download. A file that no
/// client requests therefore never reaches the store, where it would change the version lists that are served offline.
final class ModuleReadAhead: Sendable {
    struct Candidate: Sendable {
        let resource: GoResource
        /// Whether the client may well select another version of the module.
        var isGuess = false
    }

    private struct Entry {
        let candidate: Candidate
        let expiry: ContinuousClock.Instant
        /// Nil while the entry is queued.
        var download: OneShot<ModuleDownload?>?
    }

    private struct Job: Sendable {
        let resource: GoResource
        let isGuess: Bool
        let result = OneShot<ModuleDownload?>()
    }

    private struct State {
        var entries: [ReferenceName: Entry] = [:]
        var queue: Deque<ReferenceName> = []
        var workers = 0
        var requestedFiles = ExpiringCache<ReferenceName, Bool>(limit: entryLimit)
        var requestedModules = ExpiringCache<ModulePath, Bool>(limit: entryLimit)
        /// When the latest misses of different modules happened.
        var misses: Deque<ContinuousClock.Instant> = []
    }

    private static let lifetime = Duration.seconds(120)
    private static let entryLimit = 1024
    /// The limit for guesses that no client has requested. Each can cost a tile of the checksum database, 8 KiB.
    private static let guessLimit = 32
    private static let workerLimit = ReadAheadLimit.concurrency
    /// The number of modules that must miss within `lifetime`. Fewer would not repay the connections.
    private static let threshold = 4

    private let sources: ModuleSources
    private let batches: ModuleBatchClient
    /// Limits the connections for the tiles that verify the lookups of a batch.
    private let lookups = AsyncSemaphore(workerLimit)
    private let state = Mutex(State())

    init(sources: ModuleSources) {
        self.sources = sources
        batches = ModuleBatchClient(sources: sources)
    }

    /// Records a cache miss, and returns whether enough modules have missed for read-ahead to pay.
    func noteMiss(_ resource: GoResource) -> Bool {
        let now = sources.pool.clock.now
        return state.withLock { state in
            if state.requestedModules.value(for: resource.module, now: now) == nil {
                state.misses.append(now)
                if state.misses.count > Self.threshold { state.misses.removeFirst() }
            }
            state.requestedFiles.set(true, for: resource.name, until: now + Self.lifetime)
            state.requestedModules.set(true, for: resource.module, until: now + Self.lifetime)
            return state.misses.count == Self.threshold && now - state.misses[0] < Self.lifetime
        }
    }

    /// Queues files that the client is allowed to read.
    func add(_ candidates: [Candidate]) {
        let now = sources.pool.clock.now
        let newWorkers = state.withLock { state in
            for (name, entry) in state.entries where entry.expiry <= now { state.entries[name] = nil }
            var guesses = state.entries.values.count { $0.candidate.isGuess }
            for candidate in candidates where state.entries.count < Self.entryLimit {
                let resource = candidate.resource
                guard state.entries[resource.name] == nil, state.queue.count < Self.entryLimit,
                    state.requestedFiles.value(for: resource.name, now: now) == nil
                else { continue }
                if candidate.isGuess {
                    guard guesses < Self.guessLimit,
                        state.requestedModules.value(for: resource.module, now: now) == nil
                    else { continue }
                    guesses += 1
                }
                state.entries[resource.name] = Entry(candidate: candidate, expiry: now + Self.lifetime)
                state.queue.append(resource.name)
            }
            let count = min(state.queue.count, Self.workerLimit - state.workers)
            state.workers += count
            return count
        }
        for _ in 0..<newWorkers { RequestChain.detached { await self.work() } }
    }

    /// Returns the response for a file, waiting for it if it is on its way. Nil if the caller must download the file.
    func take(_ name: ReferenceName) async -> ModuleDownload? {
        guard let entry = state.withLock({ $0.entries.removeValue(forKey: name) }),
            entry.expiry > sources.pool.clock.now,
            let download = try? await entry.download?.value()
        else { return nil }
        sources.coordinator.metrics.readAheadUsed.add(download.response.bytes.count)
        return download
    }

    private func work() async {
        while let jobs = next() {
            let areMissing = try? await jobs.concurrentMap(atOnce: jobs.count) {
                await self.isMissing($0.resource)
            }
            let missing = zip(jobs, areMissing ?? []).filter(\.1).map(\.0.resource)
            await batches.withPreloaded(missing, areGuesses: jobs[0].isGuess) { wanted in
                _ = try? await jobs.concurrentMap(atOnce: jobs.count) { job in
                    if wanted.contains(job.resource) { return await self.download(job) }
                    if !missing.contains(job.resource) {
                        self.state.withLock { $0.entries[job.resource.name] = nil }
                    }
                    job.result.fulfil(nil)
                }
            }
        }
    }

    private func download(_ job: Job) async {
        // A lookup makes the checksum database fetch an unknown version too, so that of a guess waits for its file.
        async let lookup: Void = lookUp(job.isGuess ? nil : job.resource.identity)
        // After a failure, the client's own request finds the cause and reports it.
        let download = try? await sources.readAheadLimit.downloads.withPermit {
            try await sources.download(
                job.resource, limit: Int64(ModuleBatch.fileSizeLimit), mayWait: false,
                demand: job.isGuess ? .guessed : .expected)
        }
        sources.coordinator.metrics.readAhead.add(download?.response.bytes.count ?? 0)
        job.result.fulfil(download)
        await lookup
        if job.isGuess, download != nil { await lookUp(job.resource.identity) }
    }

    private func lookUp(_ module: ModuleIdentity?) async {
        guard let module, sources.check.hasDatabase(module.path) else { return }
        _ = try? await lookups.withPermit {
            if !sources.readAheadLimit.isSuspended(now: sources.pool.clock.now) {
                _ = await sources.check.authority.lookup(module)
            }
        }
    }

    /// Starts the next queued entry, with those that can share its request to a parent. If there is none, it retires
    /// the calling worker.
    private func next() -> [Job]? {
        state.withLock { state in
            var jobs: [Job] = []
            var parent: Upstream?
            while jobs.count < ModuleBatch.fileLimit, let name = state.queue.first {
                if let entry = state.entries[name], entry.download == nil {
                    let source = batches.parent(for: entry.candidate.resource.module)
                    let job = Job(resource: entry.candidate.resource, isGuess: entry.candidate.isGuess)
                    if let first = jobs.first,
                        source == nil || source != parent || job.isGuess != first.isGuess
                    {
                        break
                    }
                    parent = source
                    state.entries[name]?.download = job.result
                    jobs.append(job)
                }
                state.queue.removeFirst()
            }
            if jobs.isEmpty { state.workers -= 1 }
            return jobs.isEmpty ? nil : jobs
        }
    }

    /// Returns whether a file would have to come from an upstream, and that upstream responds.
    private func isMissing(_ resource: GoResource) async -> Bool {
        guard !sources.readAheadLimit.isSuspended(now: sources.pool.clock.now) else { return false }
        let upstreams = sources.authoritativeUpstreams(about: resource.module)
        guard sources.outage(for: resource.module) == nil,
            !upstreams.contains(where: { sources.pool.health(of: $0).state.isSilent }),
            (try? await sources.coordinator.store.peekReference(resource.name)) == nil
        else { return false }
        guard let peers = sources.coordinator.peers, let ask = await sources.peerRequest(for: resource) else {
            return true
        }
        return await peers.cached([resource.name], isVerifiable: ask.supplier == .anyMember).isEmpty
    }
}
