import ChunkStore
import PeerExchange
import Support

/// Serves parked downloads, under the same rules as downloads in flight (Sources/Cache/sources.md).
extension StoreContent {
    package func partial(_ request: PartialRequest, for peer: PeerIdentity) async throws -> PeerReply {
        guard case .blob(let digest) = request.content.subject, let offer = store.offer(ofPartial: digest),
            names.kind(of: offer.label.name).isImmutable,
            request.content.under.map({ $0 == offer.label.name }) ?? (offer.label.access == .public)
        else { return .notCached }
        guard offer.label.access == .public || peer.mayHavePrivate else { return .denied(Self.privacy) }
        switch request.action {
        case .list: return .ok(PartialRanges(size: offer.size, ranges: offer.ranges).encoded)
        case .read(let range):
            return try await store.read(range, ofPartial: digest, labeled: offer.label).map { .ok($0) }
                ?? .notCached
        case .reject:
            logger.warning(
                "discarded the partial download of \(offer.label.name): peer \(peer.id) completed it and got another digest"
            )
            await store.dropParked(digest)
            return .ok([])
        }
    }
}
