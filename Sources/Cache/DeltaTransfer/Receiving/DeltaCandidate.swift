import PullThrough
import Upstream

/// A delta that can be requested.
struct DeltaCandidate: Sendable {
    /// A delta that a sender has agreed to.
    struct Accepted: Sendable {
        let target: TargetLayer
        let bases: [BaseCandidate]
        let request: DeltaRequest
        let channel: any DeltaChannel
        /// The sender's first reply.
        let status: DeltaStatus
        let isPrivate: Bool
        /// Whether a denser compression is wanted if there is no base.
        var recompresses = false
        /// Nil if chunks cannot replace the delta.
        var chunks: ChunkExchange.Options?
        /// The sender's reply if it was asked for the summary instead of a delta.
        var summaryReply: DeltaStatus?
    }

    /// A status that the upstream sent together with the description of a module zip.
    struct EarlyReply: Sendable {
        let bases: [LayerName]
        let bytes: [UInt8]
        let isPrivate: Bool
    }

    let target: TargetLayer
    var bases: [BaseCandidate]
    let settings: DeltaSettings
    let channels: [any DeltaChannel]
    var demand = DownloadDemand.client
    var earlyReply: EarlyReply?
    /// Nil if chunks cannot replace the delta.
    var chunks: ChunkExchange.Options?
    /// Set if only chunks are of use.
    var skipsDelta: WholeLayerReason?
    /// Whether a client waits, and time matters more than bytes.
    var prefersChunks = false

    /// Names the layer in requests for padding and for plain bytes.
    var probe: DeltaRequest { DeltaRequest(target: target.name, bases: [], effort: settings.effort) }

    /// Makes the sender compare the layers of other repositories. A similar size is too weak a reason for a delta that
    /// leaves the other holders idle.
    mutating func doubtOtherRepositories() {
        for index in bases.indices
        where bases[index].rank == .likely && bases[index].name.repository != target.name.repository {
            bases[index].rank = .other
        }
    }

    /// Asks each channel in turn.
    /// - Throws: the failure of the last channel.
    func request(isServedAsPublic: Bool) async throws -> Accepted {
        var failure: any Error = WholeLayerReason.sourceHasNoDeltas
        let bases = bases.filter { $0.isPublic || !isServedAsPublic }
        var chunks = chunks
        if isServedAsPublic { chunks?.includesPrivate = false }
        var withoutBase: Accepted?
        for channel in skipsDelta == nil ? channels : channels.reversed() {
            // Only the registry's upstream is trusted with the private layers of other repositories, which it supplies.
            let bases = bases.filter { channel.isUpstream || $0.isReadable(with: target.name) }
            do {
                var accepted =
                    chunks != nil && (bases.isEmpty || skipsDelta != nil)
                    ? try await requestSummary(bases, over: channel) : try await request(bases, over: channel)
                (accepted.recompresses, accepted.chunks) = (recompresses, chunks)
                if channel.isUpstream, !accepted.isPrivate { accepted.chunks?.includesPrivate = false }
                guard accepted.summaryReply == nil, MissingBase(accepted.status) != nil else {
                    return accepted
                }
                // The next sender may have a base. If not, it is asked for the chunks.
                withoutBase = accepted
            } catch { failure = error }
        }
        guard let withoutBase else { throw failure }
        return withoutBase
    }

    private var recompresses: Bool {
        (settings.isMetered || target.isUncompressed) && (target.name.zip == nil || !bases.isEmpty)
    }

    private func requestSummary(_ bases: [BaseCandidate], over channel: any DeltaChannel) async throws
        -> Accepted
    {
        let reason = skipsDelta ?? .noBase
        var (reply, isPrivate) = ([UInt8](), false)
        do { (reply, isPrivate) = try await channel.call(.summary, probe) } catch let failure
            as UpstreamFailure
        {
            guard SenderFailure(failure) != .unreachable else { throw failure }
        }
        // A sender of an earlier release has no summary, but can recompress the layer.
        guard let status = try? DeltaStatus(parsing: reply) else {
            guard recompresses, skipsDelta != .resumed else { throw reason }
            var plain = self
            plain.chunks = nil
            return try await plain.request([], over: channel)
        }
        return Accepted(
            target: target, bases: bases, request: probe, channel: channel, status: .refused(reason),
            isPrivate: isPrivate, summaryReply: status)
    }

    private func request(_ bases: [BaseCandidate], over channel: any DeltaChannel) async throws -> Accepted {
        // Chunks are tried before a denser compression.
        let recompresses = recompresses && chunks == nil
        guard !bases.isEmpty || recompresses else { throw WholeLayerReason.noBase }
        var offer = DeltaRequest(target: target.name, bases: [], effort: settings.effort, format: .newest)
        offer.offer(bases, acceptsNone: recompresses)
        let (reply, isPrivate) = try await firstReply(to: offer, over: channel)
        // Until the digest is verified, the sender chooses which bytes of the bases the layer's readers get.
        if !isPrivate, channel.isUpstream, bases.contains(where: { !$0.isPublic }) {
            let open = bases.filter(\.isPublic)
            return open.isEmpty && chunks != nil
                ? try await requestSummary([], over: channel) : try await request(open, over: channel)
        }
        let status = try DeltaStatus(parsing: reply)
        // The download asks a busy sender again.
        if case .refused(let reason) = status, reason != .busy || demand == .client,
            chunks == nil || MissingBase(status) == nil
        {
            guard reason == .baseUnavailable, recompresses, !bases.isEmpty else { throw reason }
            return try await request([], over: channel)
        }
        return Accepted(
            target: target, bases: bases, request: offer, channel: channel, status: status,
            isPrivate: isPrivate)
    }

    private func firstReply(to offer: DeltaRequest, over channel: any DeltaChannel) async throws -> (
        bytes: [UInt8], isPrivate: Bool
    ) {
        if let earlyReply, channel.isUpstream, earlyReply.bases == offer.bases {
            return (earlyReply.bytes, earlyReply.isPrivate)
        }
        var offer = offer
        offer.poll = StatusPoll(briefFor: demand)
        offer.poll.prefersChunks = prefersChunks && chunks != nil
        do { return try await channel.call(.status(after: 0), offer) } catch let failure as UpstreamFailure {
            guard demand != .client, SenderFailure(failure) == .overloaded else { throw failure }
            guard await channel.servesLayer(probe) else { throw SenderOutage(failure: failure) }
            return try await channel.call(.status(after: 0), offer)
        }
    }
}
