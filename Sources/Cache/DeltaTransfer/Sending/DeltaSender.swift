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

    /// How long a status request waits for news.
    package static let longPoll = Duration.seconds(2)

    let chooser: BaseChooser
    let jobs: DeltaJobs
    /// The efforts that other nodes have requested; nil as long as no site is known.
    let efforts = Mutex<[DeltaEncoder.Effort]?>(nil)
    private let context: DeltaContext

    init(_ context: DeltaContext) {
        (self.context, chooser, jobs) = (context, BaseChooser(context), DeltaJobs(context))
    }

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
        if target == .fetching { await jobs.bases.prepare(for: resolved) }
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
            let state = try await file.state.wait(within: Self.longPoll, clock: context.clock) {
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
        let effort = delta.request.effort
        efforts.withLock { if $0?.contains(effort) != true { $0 = ($0 ?? []) + [effort] } }
        return try await jobs.file(of: delta.request, for: delta.requester)
    }
}
