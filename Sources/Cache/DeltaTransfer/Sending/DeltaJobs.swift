import ChunkStore
import LayerDelta
import PullThrough
import Support
import Synchronization

/// Computes each delta once, into a file that any number of readers follow.
final class DeltaJobs: Sendable {
    private struct Job: Sendable {
        let request: DeltaRequest
        let lease: BaseLease
        /// Fulfilled when an encoder starts, or with nil if the job fails before that or is dropped.
        let file = OneShot<DeltaFile?>()
    }

    private struct State {
        var jobs: [String: Job] = [:]
        /// Has an entry for each job.
        var queue: EncoderQueue
    }

    /// The delta of a small layer counts as small if its bases have at most this many bytes.
    private static let smallBasesLimit: Int64 = 16 << 20

    let bases: PreparedBases
    private let context: DeltaContext
    private let state: Mutex<State>
    private let failures = Mutex(ExpiringCache<String, WholeLayerReason>(limit: 256))

    init(_ context: DeltaContext) {
        self.context = context
        state = Mutex(State(queue: EncoderQueue(encoders: context.limits.jobs)))
        bases = PreparedBases(context)
    }

    /// Computes a delta for this node's own use, and waits until it is complete.
    func complete(_ request: DeltaRequest) async throws -> DeltaFile {
        guard let file = try await file(of: request, EncoderQueue.Demand(), until: nil) else {
            throw WholeLayerReason.failed
        }
        if let failure = try await file.state.wait(until: { $0.hasEnded }).failure {
            throw failure
        }
        return file
    }

    /// Returns the cached delta, or the one that is being computed.
    /// - Returns: nil if the delta has no encoder by the deadline.
    /// - Throws: `WholeLayerReason`, which is `busy` only for an anonymous requester.
    func file(
        of request: DeltaRequest, _ demand: EncoderQueue.Demand, until deadline: ContinuousClock.Instant?
    )
        async throws -> DeltaFile?
    {
        let key = request.key
        if let reason = failure(of: key) { throw reason }
        let isKnown = state.withLock { $0.jobs[key] != nil }
        if !isKnown, let cached = await context.cache.complete(key) { return cached }
        guard let job = await admit(request, demand) else {
            guard demand.requester == .authenticated else { throw WholeLayerReason.busy }
            // The requester waits without a place, and gets one with a later request.
            if let deadline { try await context.clock.sleep(until: deadline, tolerance: nil) }
            return nil
        }
        let file =
            if let deadline {
                (try? await job.file.value(until: deadline, clock: context.clock)) ?? nil
            } else { try await job.file.value() }
        if file == nil, let reason = failure(of: key) { throw reason }
        return file
    }

    private func failure(of key: String) -> WholeLayerReason? {
        failures.withLock { $0.value(for: key, now: context.clock.now) }
    }

    private func admit(_ request: DeltaRequest, _ demand: EncoderQueue.Demand) async -> Job? {
        let key = request.key
        let isSmall = await isSmall(request)
        let lease = context.store.lease(bases: ([request.target] + request.bases).map(\.digest))
        defer { schedule() }
        return state.withLock { state in
            guard state.queue.admit(key, isSmall: isSmall, demand) else { return nil }
            let job = state.jobs[key] ?? Job(request: request, lease: lease)
            state.jobs[key] = job
            return job
        }
    }

    private func isSmall(_ request: DeltaRequest) async -> Bool {
        guard let size = await context.size(of: request.target.digest), size < TargetLayer.smallLimit else {
            return false
        }
        var total: Int64 = 0
        for base in request.bases { total += await context.size(of: base.digest) ?? 0 }
        return total <= Self.smallBasesLimit
    }

    /// Drops the jobs that nobody waits for, and starts those that get an encoder.
    private func schedule() {
        var dropped: [Job] = []
        var started: [Job] = []
        state.withLock { state in
            for key in state.queue.dropAbandoned(at: context.clock.now) {
                if let job = state.jobs.removeValue(forKey: key) { dropped.append(job) }
            }
            while let key = state.queue.startNext() {
                if let job = state.jobs[key] { started.append(job) }
            }
        }
        for job in dropped { job.file.fulfil(nil) }
        for job in started { Task.detached { await self.run(job) } }
    }

    private func run(_ job: Job) async {
        let request = job.request
        let (key, cache) = (request.key, context.cache)
        // An earlier job may have completed the delta while this one was admitted.
        var file = await cache.complete(key)
        if file == nil {
            do {
                file = try await cache.begin(key, .computing, for: request.target.digest)
                if let file {
                    job.file.fulfil(file)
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
                context.logger.warning("failed to compute a delta for \(request.target.digest): \(error)")
                failures.withLock {
                    $0.set(WholeLayerReason(error), for: key, until: context.clock.now + .seconds(60))
                }
                file?.state.update { $0.failure = error }
                if let file { await cache.end(file, key, .computing, .useless) }
            }
        }
        state.withLock { state in
            state.jobs[key] = nil
            state.queue.finish(key)
        }
        job.file.fulfil(file)
        schedule()
    }

    private func compute(_ request: DeltaRequest, from names: [LayerName], into file: DeltaFile) async throws
    {
        let (key, digest) = (request.key, request.target.digest)
        // A delta that no other node waits for continues at a low priority.
        let isRequested = { @Sendable [self] in
            state.withLock { $0.queue.isRequested(key, at: context.clock.now) }
        }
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
