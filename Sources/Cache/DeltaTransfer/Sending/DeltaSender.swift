import ChunkStore
import LayerDelta
import OCI
import PullThrough
import Support
import Synchronization

/// Decides which delta a requester gets, and serves it while it grows.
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

    /// The time for which a status request may wait for news.
    package struct Hold: Sendable {
        fileprivate let deadline: ContinuousClock.Instant
        fileprivate let generation: Int
    }

    let chooser: BaseChooser
    let jobs: DeltaJobs
    let chunks: ChunkServer
    /// The efforts that other nodes have requested; nil as long as no site is known.
    let efforts = Mutex<[DeltaEncoder.Effort]?>(nil)
    private let context: DeltaContext
    /// Incremented to end all holds.
    private let holdGeneration = Watched(0)

    init(_ context: DeltaContext) {
        self.context = context
        chooser = BaseChooser(context)
        jobs = DeltaJobs(context)
        chunks = ChunkServer(context, chooser: chooser)
    }

    package var isEnabled: Bool { context.settings.withLock { $0.isEnabled } }

    /// Starts the hold of a request that has just arrived.
    package func hold(_ poll: StatusPoll) -> Hold {
        Hold(deadline: context.clock.now + poll.hold, generation: holdGeneration.value)
    }

    /// Returns the rest of a hold, which is zero once it has ended.
    package func remaining(of hold: Hold) -> Duration {
        hold.generation == holdGeneration.value ? max(.zero, hold.deadline - context.clock.now) : .zero
    }

    /// Answers all held requests now. The receivers ask again.
    func endHolds() { holdGeneration.update { $0 += 1 } }

    /// Answers a request for a summary or for chunks.
    /// - Parameter target: the availability of the target to the requester.
    /// - Returns: nil for a range that the reply does not have.
    package func answer(
        aboutChunks action: DeltaAction, _ request: DeltaRequest, for requester: DeltaRequester,
        target: Availability
    ) async -> [UInt8]? {
        let digest = request.target.digest
        if target != .unavailable { context.noteSlowLink() }
        switch (action, isEnabled ? target : .unavailable) {
        case (.summary, .stored): return await chunks.summary(of: digest, for: requester).encoded
        case (.chunks(let query, let range), .stored):
            return await chunks.part(
                range, ofReplyTo: query, about: digest, effort: request.effort, for: requester)
        case (.chunks(_, let range), _) where range.lowerBound > 0: return nil
        case (.summary, .fetching): return DeltaStatus.fetching.encoded
        default: return DeltaStatus.refused(isEnabled ? .baseUnavailable : .sourceHasNoDeltas).encoded
        }
    }

    /// Returns the request with the bases that can be used, or the status to report instead.
    /// - Parameter target: the availability of the target to the requester.
    package func resolve(
        _ request: DeltaRequest, for requester: DeltaRequester, target: Availability, _ lookup: Lookup
    ) async -> Resolution {
        guard isEnabled else { return .pending(.refused(.sourceHasNoDeltas)) }
        guard target != .unavailable else { return .pending(.refused(.failed)) }
        context.noteSlowLink()
        var (resolved, isFetching) = (request, target == .fetching)
        resolved.bases = []
        for base in request.bases where base.digest != request.target.digest && !resolved.bases.contains(base)
        {
            // Only the best base is worth a download.
            let availability = await lookup(base, resolved.bases.isEmpty)
            if availability != .unavailable { resolved.bases.append(base) }
            isFetching = isFetching || availability == .fetching
        }
        if target == .fetching { await jobs.bases.prepare(for: resolved) }
        resolved.held = BaseOffer()
        if !request.held.layers.isEmpty {
            if isFetching {
                if let base = resolved.bases.first { chooser.prepare(base.digest) }
                return .pending(.fetching)
            }
            let chosen = await chooser.choose(
                for: request, among: candidates(resolved, request.held, lookup),
                queueLimit: requester == .authenticated ? 64 : 16, within: StatusPoll.briefHold)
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

    /// Returns the status of a delta once it is longer than `size`, or at the end of the hold.
    /// - Parameter hold: the hold, if it began before `resolve`.
    package func status(of delta: ReadableDelta, after size: Int64, hold: Hold? = nil) async -> DeltaStatus {
        let hold = hold ?? self.hold(delta.request.poll)
        let deadline = context.clock.now + max(remaining(of: hold), StatusPoll.briefHold)
        do {
            let status = try await holdGeneration.interrupting(
                when: { $0 != hold.generation },
                { try await self.status(of: delta, after: size, until: deadline) })
            return status ?? .fetching
        } catch {
            // A refusal would make the receiver fetch the whole layer.
            return error is CancellationError ? .fetching : .refused(WholeLayerReason(error))
        }
    }

    private func status(of delta: ReadableDelta, after size: Int64, until deadline: ContinuousClock.Instant)
        async throws -> DeltaStatus
    {
        let (request, clock) = (delta.request, context.clock)
        let bases = request.bases.map(\.digest)
        guard let file = try await file(of: delta, until: deadline) else { return .queued(bases: bases) }
        var state = try await file.state.wait(within: deadline - clock.now, clock: clock) {
            $0.size > size || $0.hasEnded
        }
        if !state.hasEnded {
            let linger = await lingerTime(for: request)
            state = try await file.state.wait(within: min(linger, deadline - clock.now), clock: clock) {
                $0.hasEnded
            }
        }
        if let failure = state.failure { throw failure }
        let start = max(0, size - StatusPoll.overlap)
        let hasTail =
            request.poll.includesBytes && state.size > size && state.size - start <= StatusPoll.inlineLimit
        let tail = hasTail ? try await file.read(start..<state.size) : []
        return .available(size: state.size, isComplete: state.isComplete, bases: bases, tail: tail)
    }

    /// Returns how long news waits for the rest of the delta, because each reply costs further requests.
    private func lingerTime(for request: DeltaRequest) async -> Duration {
        if await context.size(of: request.target.digest) ?? 0 < TargetLayer.smallLimit {
            return request.poll.hold
        }
        return request.poll.isBackground ? .seconds(1) : .zero
    }

    /// Returns the cached delta, or the one that is being computed.
    /// - Throws: `WholeLayerReason`.
    package func file(of delta: ReadableDelta) async throws -> DeltaFile {
        guard let file = try await file(of: delta, until: context.clock.now + StatusPoll.briefHold) else {
            throw WholeLayerReason.busy
        }
        return file
    }

    private func file(of delta: ReadableDelta, until deadline: ContinuousClock.Instant) async throws
        -> DeltaFile?
    {
        let request = delta.request
        efforts.withLock { if $0?.contains(request.effort) != true { $0 = ($0 ?? []) + [request.effort] } }
        // A receiver that still waits has asked again by then, also over a slow link.
        let demand = EncoderQueue.Demand(
            requester: delta.requester, isUrgent: !request.poll.isBackground, expiry: deadline + .seconds(10))
        return try await jobs.file(of: request, demand, until: deadline)
    }
}
