import ChunkStore
import LayerDelta
import OCI
import PullThrough
import Support
import Synchronization

/// Computes each delta once, and serves it to any number of receivers while it grows.
package final class DeltaSender: Sendable {
    /// Whether a requester can have a layer from this node.
    package enum Availability: Sendable {
        case stored
        case fetching
        case unavailable
    }

    /// Applies the requester's rights to a layer.
    /// - Parameter fetches: whether to fetch the layer if it is missing.
    package typealias Lookup = (_ layer: LayerName, _ fetches: Bool) async -> Availability

    /// How long a status request waits for news.
    package static let longPoll = Duration.seconds(2)

    private struct Job: Sendable {
        let file = OneShot<DeltaFile?>()
        /// A queued job is dropped if its receivers are gone.
        var lastRequest = ContinuousClock.now
    }

    let chooser: BaseChooser
    private let context: DeltaContext
    private let jobs = Mutex<[String: Job]>([:])
    /// Has an entry for each job.
    private let queue = Watched(EncoderQueue())
    private let failures = Mutex(ExpiringCache<String, WholeLayerReason>(limit: 256))

    init(_ context: DeltaContext) { (self.context, chooser) = (context, BaseChooser(context)) }

    package var isEnabled: Bool { context.settings.withLock { $0.isEnabled } }

    /// Returns the request with the bases that can be used, or the status to report instead.
    /// - Parameter target: the availability of the target to the requester.
    package func resolve(
        _ request: DeltaRequest, for requester: DeltaRequester, target: Availability, _ lookup: Lookup
    ) async -> Resolution {
        guard isEnabled else { return .pending(.refused(.sourceHasNoDeltas)) }
        guard target != .unavailable else { return .pending(.refused(.failed)) }
        var (resolved, isFetching) = (request, target == .fetching)
        resolved.bases = []
        for base in request.bases where base.digest != request.target.digest && !resolved.bases.contains(base)
        {
            // Only the best base is worth a download.
            let availability = await lookup(base, resolved.bases.isEmpty)
            if availability != .unavailable { resolved.bases.append(base) }
            isFetching = isFetching || availability == .fetching
        }
        resolved.held = BaseOffer()
        if !request.held.layers.isEmpty {
            if isFetching {
                if let base = resolved.bases.first { chooser.prepare(base.digest) }
                return .pending(.fetching)
            }
            let chosen = await chooser.choose(
                for: request, among: candidates(resolved, request.held, lookup),
                queueLimit: requester == .authenticated ? 64 : 16, within: Self.longPoll)
            guard let chosen else { return .pending(.fetching) }
            guard !chosen.isEmpty || request.held.acceptsNone else {
                return .pending(
                    .refused(request.bases.allSatisfy { $0 == request.target } ? .noBase : .baseUnavailable))
            }
            resolved.bases = chosen
        } else if resolved.bases.isEmpty, !request.bases.isEmpty {
            return .pending(.refused(.baseUnavailable))
        }
        return isFetching
            ? .pending(.fetching) : .ready(ReadableDelta(request: resolved, requester: requester))
    }

    /// Returns the request's bases, and the offered layers that are stored and that the requester may read.
    private func candidates(_ request: DeltaRequest, _ offer: BaseOffer, _ lookup: Lookup) async
        -> [BaseChooser.Candidate]
    {
        var candidates = request.bases.map { BaseChooser.Candidate(name: $0, rank: .likely) }
        var (seen, denied) = (Set(request.bases.map(\.digest) + [request.target.digest]), Set<Repository>())
        for layer in offer.layers where !denied.contains(layer.repository) {
            guard let found = await chooser.find(layer), !seen.contains(found.name.digest) else { continue }
            if await lookup(found.name, false) == .stored {
                candidates.append(found)
                seen.insert(found.name.digest)
            } else if layer.repository != request.target.repository {
                denied.insert(layer.repository)
            }
        }
        return candidates
    }

    package enum Resolution: Sendable {
        case pending(DeltaStatus)
        case ready(ReadableDelta)
    }

    /// A delta all of whose layers the requester may read. Only `resolve` creates one.
    package struct ReadableDelta: Sendable {
        fileprivate let request: DeltaRequest
        fileprivate let requester: DeltaRequester
    }

    package func status(of delta: ReadableDelta, after size: Int64) async -> DeltaStatus {
        do {
            let file = try await file(of: delta)
            let state = try await file.state.wait(within: Self.longPoll) {
                $0.size > size || $0.isComplete || $0.failure != nil
            }
            if let failure = state.failure { throw failure }
            return .available(
                size: state.size, isComplete: state.isComplete, bases: delta.request.bases.map(\.digest))
        } catch {
            return .refused(WholeLayerReason(error))
        }
    }

    /// Returns the cached delta, or the one that is being computed.
    /// - Throws: `WholeLayerReason`.
    package func file(of delta: ReadableDelta) async throws -> DeltaFile {
        let key = delta.request.key
        if let reason = failures.withLock({ $0.value(for: key, now: .now) }) { throw reason }
        let admitted: (Job, Bool)? = jobs.withLock { jobs in
            guard queue.update({ $0.admit(key, for: delta.requester) }) else { return nil }
            jobs[key]?.lastRequest = .now
            if let job = jobs[key] { return (job, false) }
            let job = Job()
            jobs[key] = job
            return (job, true)
        }
        guard let (job, isNew) = admitted else {
            guard let cached = await context.cache.complete(key) else { throw WholeLayerReason.busy }
            return cached
        }
        if isNew { Task.detached { await self.run(job, delta.request) } }
        guard let file = try await job.file.value() else {
            throw failures.withLock { $0.value(for: key, now: .now) } ?? .failed
        }
        return file
    }

    private func run(_ job: Job, _ request: DeltaRequest) async {
        let (key, cache) = (request.key, context.cache)
        var file = await cache.complete(key)
        if file == nil {
            do {
                file = try await cache.begin(key, .computing)
                if let file {
                    job.file.fulfil(file)
                    queue.update { $0.enqueue(key) }
                    try await queue.wait { $0.isRunning(key) }
                    try await compute(request, into: file)
                    file.state.update { $0.isComplete = true }
                    await cache.end(file, key, .computing, .complete)
                }
            } catch {
                if !(error is CancellationError) {
                    context.logger.warning("failed to compute a delta for \(request.target.digest): \(error)")
                    failures.withLock {
                        $0.set(WholeLayerReason(error), for: key, until: .now + .seconds(60))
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

    private func compute(_ request: DeltaRequest, into file: DeltaFile) async throws {
        let lastRequest = jobs.withLock { $0[request.key]?.lastRequest } ?? .now
        guard .now - lastRequest < .seconds(600) else { throw CancellationError() }
        let digest = request.target.digest
        guard let object = try await context.store.peekObject(digest),
            let target = context.store.sources(of: object)
        else { throw StoreError.unknownDigest(digest) }
        context.store.postponeIndexing()
        var bases: [BaseLayer] = []
        for base in request.bases {
            if let layer = try await context.open(base.digest) { bases.append(layer) }
        }
        try await DeltaEncoder(
            digest, target.blob, bases: bases, effort: request.effort, format: request.format,
            context.resources()
        )
        .run { frame in
            context.store.postponeIndexing()
            try await file.append(frame.encoded)
        }
        context.metrics.computed.add()
    }
}
