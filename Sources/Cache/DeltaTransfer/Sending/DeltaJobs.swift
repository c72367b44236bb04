import ChunkStore
import LayerDelta
import PullThrough
import Support
import Synchronization

/// Computes each delta once, into a file that any number of readers follow.
final class DeltaJobs: Sendable {
    private struct Job: Sendable {
        let file = OneShot<DeltaFile?>()
        /// When another node last asked for the delta.
        var lastRequest: ContinuousClock.Instant?
        /// Whether this node needs the delta itself.
        var isLocal = false
    }

    /// Without a request for this long, a running job continues at a low priority, and a queued one is dropped.
    private static let requestTimeout = Duration.seconds(10)

    let bases: PreparedBases
    private let context: DeltaContext
    private let jobs = Mutex<[String: Job]>([:])
    /// Has an entry for each job.
    private let queue = Watched(EncoderQueue())
    private let failures = Mutex(ExpiringCache<String, WholeLayerReason>(limit: 256))

    init(_ context: DeltaContext) { (self.context, bases) = (context, PreparedBases(context)) }

    /// Computes a delta for this node's own use, and waits until it is complete.
    func complete(_ request: DeltaRequest) async throws -> DeltaFile {
        let file = try await file(of: request, for: nil)
        if let failure = try await file.state.wait(until: { $0.isComplete || $0.failure != nil }).failure {
            throw failure
        }
        return file
    }

    /// Returns the cached delta, or the one that is being computed.
    /// - Parameter requester: nil for this node.
    /// - Throws: `WholeLayerReason`.
    func file(of request: DeltaRequest, for requester: DeltaRequester?) async throws -> DeltaFile {
        let key = request.key
        if let reason = failures.withLock({ $0.value(for: key, now: context.clock.now) }) { throw reason }
        let admitted: (Job, Bool)? = jobs.withLock { jobs in
            guard queue.update({ $0.admit(key, for: requester ?? .authenticated) }) else { return nil }
            var job = jobs[key] ?? Job()
            if requester == nil { job.isLocal = true } else { job.lastRequest = context.clock.now }
            return (job, jobs.updateValue(job, forKey: key) == nil)
        }
        guard let (job, isNew) = admitted else {
            guard let cached = await context.cache.complete(key) else { throw WholeLayerReason.busy }
            return cached
        }
        if isNew { Task.detached { await self.run(job, request) } }
        guard let file = try await job.file.value() else {
            throw failures.withLock { $0.value(for: key, now: context.clock.now) } ?? .failed
        }
        return file
    }

    private func run(_ job: Job, _ request: DeltaRequest) async {
        let (key, cache) = (request.key, context.cache)
        let lease = context.store.lease(bases: ([request.target] + request.bases).map(\.digest))
        defer { withExtendedLifetime(lease) {} }
        var file = await cache.complete(key)
        if file == nil {
            do {
                file = try await cache.begin(key, .computing, for: request.target.digest)
                if let file {
                    job.file.fulfil(file)
                    queue.update { $0.enqueue(key) }
                    try await queue.wait { $0.isRunning(key) }
                    do { try await compute(request, from: request.bases, into: file) } catch DeltaError
                        .noSpace
                        where request.bases.count > 1 && file.size == 0
                    {
                        // The bases have taken the space from each other.
                        try await compute(request, from: [request.bases[0]], into: file)
                    }
                    await cache.end(file, key, .computing, .complete)
                }
            } catch {
                if !(error is CancellationError) {
                    context.logger.warning("failed to compute a delta for \(request.target.digest): \(error)")
                    failures.withLock {
                        $0.set(WholeLayerReason(error), for: key, until: context.clock.now + .seconds(60))
                    }
                }
                file?.state.update { $0.failure = error }
                if let file { await cache.end(file, key, .computing, .useless) }
            }
        }
        jobs.withLock { jobs in
            jobs[key] = nil
            queue.update { $0.remove(key) }
        }
        job.file.fulfil(file)
    }

    private func compute(_ request: DeltaRequest, from names: [LayerName], into file: DeltaFile) async throws
    {
        let (key, digest) = (request.key, request.target.digest)
        let isRequested = { @Sendable [self] in
            jobs.withLock { $0[key]?.lastRequest }.map { context.clock.now - $0 < Self.requestTimeout }
                ?? false
        }
        guard isRequested() || jobs.withLock({ $0[key]?.isLocal == true }) else { throw CancellationError() }
        guard let object = try await context.store.peekObject(digest),
            let target = context.store.sources(of: object)
        else { throw StoreError.unknownDigest(digest) }
        context.store.postponeIndexing()
        let layers = try await bases.take(names, for: request)
        let resources = try await context.resources(for: digest).using(
            context.resources(isUrgent: true).pool, while: isRequested)
        let known = await context.cache.recipe(of: digest, request.format)
        if known != nil {
            context.logger.debug("\(request.target): reusing the cached reproducibility check")
        }
        let encoder = DeltaEncoder(
            digest, target.blob, bases: layers, effort: request.effort, format: request.format, resources)
        let recipe = try await encoder.run(recipe: known) { frame in
            context.store.postponeIndexing()
            try await file.append(frame.encoded)
        }
        context.metrics.computed.add()
        file.state.update { $0.isComplete = true }
        if let recipe { await context.cache.save(recipe: recipe, of: digest, request.format) }
    }
}
