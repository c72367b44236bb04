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
    }

    /// A status that the upstream sent together with the description of a module zip.
    struct EarlyReply: Sendable {
        let bases: [LayerName]
        let bytes: [UInt8]
        let isPrivate: Bool
    }

    let target: TargetLayer
    let bases: [BaseCandidate]
    let settings: DeltaSettings
    let channels: [any DeltaChannel]
    var demand = DownloadDemand.client
    var earlyReply: EarlyReply?

    /// Names the layer in requests for padding and for plain bytes.
    var probe: DeltaRequest { DeltaRequest(target: target.name, bases: [], effort: settings.effort) }

    /// Asks each channel in turn.
    /// - Throws: the failure of the last channel.
    func request(isServedAsPublic: Bool) async throws -> Accepted {
        var failure: any Error = WholeLayerReason.sourceHasNoDeltas
        let bases = bases.filter { $0.isPublic || !isServedAsPublic }
        for channel in channels {
            // Only the registry's upstream is trusted with the private layers of other repositories, which it supplies.
            let bases = bases.filter { channel.isUpstream || $0.isReadable(with: target.name) }
            do { return try await request(bases, over: channel) } catch { failure = error }
        }
        throw failure
    }

    private func request(_ bases: [BaseCandidate], over channel: any DeltaChannel) async throws -> Accepted {
        let recompresses = settings.isMetered || target.isUncompressed
        guard !bases.isEmpty || recompresses else { throw WholeLayerReason.noBase }
        var offer = DeltaRequest(target: target.name, bases: [], effort: settings.effort, format: .newest)
        offer.offer(bases, acceptsNone: recompresses)
        let (reply, isPrivate) = try await firstReply(to: offer, over: channel)
        // Until the digest is verified, the sender chooses which bytes of the bases the layer's readers get.
        if !isPrivate, channel.isUpstream, bases.contains(where: { !$0.isPublic }) {
            return try await request(bases.filter(\.isPublic), over: channel)
        }
        let status = try DeltaStatus(parsing: reply)
        // The download asks a busy sender again.
        if case .refused(let reason) = status, reason != .busy || demand == .client {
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
        do { return try await channel.call(.status(after: 0), offer) } catch let failure as UpstreamFailure {
            guard demand != .client, SenderFailure(failure) == .overloaded else { throw failure }
            guard await channel.servesLayer(probe) else { throw SenderOutage(failure: failure) }
            return try await channel.call(.status(after: 0), offer)
        }
    }
}
