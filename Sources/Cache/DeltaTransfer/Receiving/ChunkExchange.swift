import ChunkStore
import FetchPlanning
import LayerDelta
import PeerExchange
import PullThrough
import Support
import Synchronization
import Upstream

/// Rebuilds a layer or zip from the chunks that the zone has, and fetches the others from its holders.
final class ChunkExchange: Sendable {
    /// What a download allows.
    struct Options: Sendable {
        let finder: ChunkBases
        /// Whether the blob is private, so that private content may supply its chunks.
        var includesPrivate: Bool
        /// Whether neighbors may lend their content.
        let borrows: Bool
        /// Returns the bytes of the download so far.
        let partial: @Sendable () -> Ingest?
    }

    /// The most holders that share the requests, and that stand by.
    private static let (activeLimit, holderLimit) = (3, 8)
    /// Every holder that is asked unpacks the blob, so a second one joins only if this share of it is missing.
    private static let sharedAbove = 0.1

    private let target: TargetLayer
    private let known: [BaseCandidate]
    private let options: Options
    private let requests: SenderRequests
    private let context: DeltaContext
    private let holders = Mutex<ChunkHolders?>(nil)

    /// - Parameter known: the bases that names and manifests suggest.
    init(
        of target: TargetLayer, among known: [BaseCandidate], _ options: Options, _ requests: SenderRequests,
        _ context: DeltaContext
    ) {
        (self.target, self.known, self.options) = (target, known, options)
        (self.requests, self.context) = (requests, context)
    }

    private var channel: any DeltaChannel { requests.channel }
    private var clock: any MonotonicClock { context.clock }
    private var probe: DeltaRequest {
        DeltaRequest(target: target.name, bases: [], effort: requests.request.effort)
    }

    /// The bytes that have crossed the link to each holder.
    var senders: [SourceID: Int64] { holders.withLock { $0 }?.senders ?? [:] }

    /// Asks for the summary, and finds the content that has chunks of the blob.
    /// - Parameters:
    ///   - first: the reply to an earlier request for the summary.
    ///   - whenLate: called if the sender is not ready.
    /// - Returns: nil if the sender has no summary.
    func findBases(after first: DeltaStatus? = nil, whenLate: () -> Void = {}) async throws
        -> (summary: ChunkSummary, choice: ChunkBases.Choice)?
    {
        // The requests tell the sender which private chunks this node has.
        if options.includesPrivate, !channel.isUpstream,
            context.peers?.members.contains(where: { $0.isPrivate && $0.name.source == channel.id }) != true
        {
            return nil
        }
        var (status, poll) = (first, LongPoll(clock: clock))
        var wait = SenderWait(for: target, isLinkLimited: context.isLinkLimited, now: clock.now)
        do {
            while true {
                if case .summary(let bytes) = status {
                    let summary = try ChunkSummary(parsing: bytes)
                    let trust = BaseTrust(
                        target: target.name, includesPrivate: options.includesPrivate,
                        isFromUpstream: channel.isUpstream)
                    let choice = await options.finder.choose(
                        for: target, summary, among: known, trust, borrows: options.borrows)
                    try Task.checkCancellation()
                    return (summary, choice)
                }
                if let status {
                    whenLate()
                    try await requests.pause(after: status, &wait, &poll)
                }
                status = try await requests.retrying { _ in
                    try DeltaStatus(parsing: try await channel.call(.summary, probe).bytes)
                }
            }
        } catch {
            try Task.checkCancellation()
            return nil
        }
    }

    /// Passes the blob's bytes to `write`, each time with their end.
    func run(
        _ summary: ChunkSummary, _ choice: ChunkBases.Choice,
        write: ([UInt8], _ end: Int64) async throws -> Void
    ) async throws {
        let (channels, active) = await channels(sharing: choice.missing >= Self.sharedAbove)
        let holders = ChunkHolders(channels, active: active, about: probe, context)
        self.holders.withLock { $0 = holders }
        let digest = target.name.digest
        try await context.withBases(choice.bases[...], skipsMissing: true) { bases in
            guard !bases.isEmpty else { throw WholeLayerReason.noBase }
            try await context.decoders(for: target).withPermit {
                let partial = options.partial().flatMap { ingest in
                    let end = ingest.contiguousEnd
                    return end < TargetLayer.smallestExchanged
                        ? nil : context.layer(digest, in: ingest, upTo: end)
                }
                let wait = Watched(
                    SenderWait(for: target, isLinkLimited: context.isLinkLimited, now: clock.now))
                var receiver = ChunkReceiver(
                    digest, size: target.size, summary: summary, bases: bases + [partial].compactMap(\.self),
                    width: 2 + active,
                    try await context.resources(for: digest, isUrgent: context.isClientWaiting)
                ) { [self] in try await call($0, at: holders, wait) }
                defer { receiver.cancel() }
                while let bytes = try await receiver.next() {
                    context.store.postponeIndexing()
                    try await write(bytes, receiver.position)
                    wait.update { $0.recordProgress(at: clock.now) }
                }
            }
        }
    }

    /// Repeats a request until a holder has the reply.
    private func call(_ query: [UInt8], at holders: ChunkHolders, _ wait: Watched<SenderWait>) async throws
        -> [UInt8]
    {
        var poll = LongPoll(clock: clock)
        while true {
            try await poll.waitForTurn()
            let reply = try await requests.retrying { _ in try await holders.call(query) }
            // A shorter reply may only say that the sender is still unpacking the blob.
            if let reply, reply.count >= 16 {
                wait.update { $0.recordProgress(at: clock.now) }
                return reply
            }
            let demand = requests.demand.value
            let step = wait.update {
                $0.next(
                    after: demand == .client ? .queued(bases: []) : .fetching, demand: demand, now: clock.now)
            }
            if case .giveUp(let reason) = step { throw reason }
            if let reply {
                try await poll.waitForTurn()
                return reply
            }
        }
    }

    /// Returns the channels to the holders, and how many of them share the requests. A parent is asked alone, because
    /// it is trusted with other bases than a peer.
    private func channels(sharing: Bool) async -> (channels: [any DeltaChannel], active: Int) {
        guard !channel.isUpstream, let peers = context.peers else { return ([channel], 1) }
        let count: Int64 = 256 << 10
        let subject: ContentRequest.Subject =
            target.name.zip == nil ? .blob(target.name.digest) : .reference(target.name.reference)
        let ranked = await peers.holders(
            of: ContentRequest(subject, under: target.name.reference), for: count)
        let first = ranked.first { $0.id == channel.id }
        let trusted = Set(peers.members.filter(\.isPrivate).map(\.name.source))
        let others = ranked.filter { $0.id != channel.id && $0.kind == first?.kind ?? .otherZone }
            .filter { !options.includesPrivate || trusted.contains($0.id) }
            .prefix(Self.holderLimit - 1)
        let similar = others.prefix(sharing ? Self.activeLimit - 1 : 0).prefix { other in
            guard let first, !other.isDemoted, other.place == first.place else { return false }
            return other.presumedSeconds(for: count) <= 2 * first.presumedSeconds(for: count)
                || other.rate == nil
                    && other.roundTrip ?? .zero <= (first.roundTrip ?? .zero) * 2 + .milliseconds(5)
        }
        let channels = others.compactMap(\.id.node).map {
            PeerDeltaChannel(peers: peers, peer: PeerName($0), clock: clock)
        }
        return ([channel] + channels, 1 + similar.count)
    }
}
