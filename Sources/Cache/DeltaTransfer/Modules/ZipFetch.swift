import ChunkStore
import GoModule
import NIOCore
import PeerExchange
import PullThrough
import Support
import Synchronization
import Upstream

/// Learns the digest of a module zip from a parent or a peer, and then fetches the zip like a layer. The download
/// verifies the rebuilt bytes as it does those of any source.
final class ZipFetch: LayerTransfer {
    private enum Reply {
        /// - Parameter status: the encoded status of the delta, or empty if the parent sent none.
        case stored(Digest, size: Int64, isPrivate: Bool, status: [UInt8])
        /// A parent of an earlier release sends the zip instead of describing it.
        case zip(UpstreamResponse)
        case unavailable
    }

    /// How long a parent may take to fetch the zip before it is streamed whole.
    private static let (fetchTimeout, meteredFetchTimeout) = (Duration.seconds(20), Duration.seconds(300))

    private let zip: ModuleFile
    private let request: FetchRequest
    private let demand: Watched<DownloadDemand>
    private let context: DeltaContext
    private let chunkBases: ChunkBases
    private let partial = PartialDownload()
    private let current = Mutex<(digest: Digest, isPrivate: Bool, fetch: LayerFetch)?>(nil)

    init(
        _ zip: ModuleFile, _ request: FetchRequest, demand: Watched<DownloadDemand>, _ context: DeltaContext,
        _ chunkBases: ChunkBases
    ) {
        self.chunkBases = chunkBases
        self.zip = zip
        self.request = request
        self.demand = demand
        self.context = context
    }

    var isRebuilding: Bool { current.withLock { $0?.fetch.isRebuilding ?? false } }
    var savesBytes: Bool { current.withLock { $0?.fetch.savesBytes ?? false } }
    var reduction: SourceMeter.Reduction? { current.withLock { $0?.fetch.reduction } }

    private var hasParent: Bool { request.sources.contains { Self.parent($0.member) != nil } }

    /// Includes the time to open the whole zip after `fetchTimeout`.
    var firstByteTimeout: Duration { hasParent ? Self.fetchTimeout + .seconds(5) : .zero }

    func waitsForCommit(of name: ReferenceName, size: Int64) -> Bool {
        size >= TargetLayer.smallest && ModuleFile(zip: name)?.module.path == zip.module.path
            && (hasParent || context.peers?.members.contains { !$0.isNear } == true)
    }

    func note(partial ingest: Ingest?) { partial.ingest = ingest }

    func end() async {
        context.noteEndOfDownload()
        await current.withLock { $0.take() }?.fetch.end()
    }

    func mayRebuild(from peers: OfferingPeers) -> Bool {
        peers.size >= (peers.isRemote ? TargetLayer.smallest : TargetLayer.smallLimit)
    }

    func negotiate(with peers: OfferingPeers, having ingest: Ingest) async throws(UpstreamFailure)
        -> (any DeltaSupply)?
    {
        try await fetch(for: ingest, from: peers)?.negotiate(with: peers, having: ingest)
    }

    /// Returns nil if the zip cannot be rebuilt.
    private func fetch(for ingest: Ingest, from supply: OfferingPeers) async -> LayerFetch? {
        let size = supply.size
        let bases = await ZipBases.find(for: zip, in: context.store)
        guard !bases.isEmpty || size >= TargetLayer.smallLimit else { return nil }
        let parent = request.sources.first.flatMap { Self.parent($0.member) }
        var digest = supply.body.metadata.digest
        // The peer is still downloading the zip.
        if digest == nil, supply.isRemote, !bases.isEmpty, ingest.presentCount == 0, let parent {
            switch try? await describe(at: parent) {
            case .stored(let found, size, _, _): digest = found
            case .zip(let response): response.body.cancel()
            default: break
            }
        }
        guard let digest else { return nil }
        let source = parent.map {
            ZipSource(parent: $0, digest: digest, isPrivate: request.access == .private)
        }
        return await fetch(digest, size: size, isPrivate: !supply.isPublic, bases, from: source)
    }

    func open(_ source: any BodySource, from offset: Int64, gapEnd: Int64?, validator: String?)
        async throws(UpstreamFailure) -> SourceAnswer
    {
        guard let parent = Self.parent(source), gapEnd == nil else {
            return SourceAnswer(try await source.open(from: offset, to: gapEnd, validator: validator))
        }
        let bases = await ZipBases.find(for: zip, in: context.store)
        // A resumed transfer has its delta already.
        let offered = offset == 0 && current.withLock { $0 == nil } ? bases.map(\.name) : []
        switch bases.isEmpty ? .unavailable : try await describe(at: parent, offering: offered) {
        case .stored(let digest, let size, let isPrivate, let status)
        where size >= TargetLayer.smallest && size <= request.limit && offset < size:
            let source = ZipSource(parent: parent, digest: digest, isPrivate: request.access == .private)
            if offset > 0, let validator, validator != source.entityTag {
                // Only the parent can tell whether its zip begins with the bytes that have arrived.
                let probe = try await parent.open(from: offset, to: offset + 1, validator: validator)
                probe.body.cancel()
                guard probe.metadata.offset == offset else { break }
            }
            let reply = DeltaCandidate.EarlyReply(
                bases: offered, bytes: status, isPrivate: isPrivate || source.isPrivate)
            var answer = try await fetch(
                digest, size: size, isPrivate: reply.isPrivate, bases, from: source,
                earlyReply: status.isEmpty ? nil : reply
            )
            .open(source, from: offset, gapEnd: nil, validator: nil)
            if isRebuilding { answer.metadata.validator = source.entityTag }
            if answer.metadata.offset > 0, let validator { answer.metadata.validator = validator }
            return answer
        case .zip(let response):
            if offset == 0 { return SourceAnswer(response) }
            response.body.cancel()
        case .stored, .unavailable: break
        }
        await end()
        let response = try await parent.open(from: offset, to: nil, validator: validator)
        // Other modules may have chunks of the zip. The entity tag of a stored zip is its digest.
        guard bases.isEmpty, offset == 0, let size = response.metadata.total, size >= TargetLayer.smallLimit,
            let tag = response.metadata.validator,
            let digest = try? Digest(parsing: "sha256:\(tag.dropFirst().dropLast())")
        else { return SourceAnswer(response) }
        let source = ZipSource(parent: parent, digest: digest, isPrivate: request.access == .private)
        var metadata = response.metadata
        metadata.authenticated = metadata.authenticated || source.isPrivate
        return await fetch(digest, size: size, isPrivate: metadata.authenticated, [], from: source).accompany(
            UpstreamResponse(metadata: metadata, body: response.body),
            from: LayerSource(source))
    }

    /// Returns the running transfer if it is for the same bytes, or else a new one.
    private func fetch(
        _ digest: Digest, size: Int64, isPrivate: Bool, _ bases: [BaseCandidate], from source: ZipSource?,
        earlyReply: DeltaCandidate.EarlyReply? = nil
    ) async
        -> LayerFetch
    {
        if let running = current.withLock({ $0 }), running.digest == digest, running.isPrivate == isPrivate {
            return running.fetch
        }
        await end()
        let fetch = LayerFetch(
            LayerName(zip, digest), size: size, isPublic: request.access == .public,
            firstSource: source.map(LayerSource.init), demand: demand,
            context, chunkBases,
            bases: bases.filter { $0.isPublic || isPrivate }, earlyReply: earlyReply, partial: partial)
        current.withLock { $0 = (digest, isPrivate, fetch) }
        return fetch
    }

    /// Makes the parent fetch the zip, and waits until it is stored there.
    /// - Parameter bases: the bases of a delta whose status the parent may send too.
    /// - Throws: the failure that a request for the zip itself would have.
    private func describe(at parent: UpstreamSource, offering bases: [LayerName] = [])
        async throws(UpstreamFailure) -> Reply
    {
        var offer = DeltaRequest(
            target: LayerName(zip, ZipDeltaRoute.unknownDigest), bases: bases,
            effort: context.settings.withLock { $0.effort }, format: .newest)
        offer.poll = StatusPoll(briefFor: demand.value)
        offer.poll.prefersChunks = !context.prefersFewerBytes
        var source = parent
        source.query = (bases.isEmpty ? ZipDeltaRoute.describe : .describeWithStatus(offer)).query
        let deadline =
            context.clock.now + (context.prefersFewerBytes ? Self.meteredFetchTimeout : Self.fetchTimeout)
        var poll = LongPoll(clock: context.clock)
        while context.clock.now < deadline {
            try await poll.waitForTurn()
            let response = try await source.open(from: 0, to: nil, validator: nil)
            guard response.metadata.contentType == ZipDeltaRoute.contentType else { return .zip(response) }
            defer { response.body.cancel() }
            var bytes: [UInt8] = []
            while bytes.count < 2 * StatusPoll.inlineLimit, let part = try await response.body.next() {
                bytes += part.readableBytesView
            }
            switch try? ZipDescription(parsing: bytes) {
            case .stored(let digest, let size):
                let status = bytes.dropFirst(ZipDescription.stored(digest, size: size).encoded.count)
                return .stored(
                    digest, size: size, isPrivate: response.metadata.authenticated, status: Array(status))
            case .unavailable, nil: return .unavailable
            case .fetching: continue
            }
        }
        return .unavailable
    }

    private static func parent(_ source: any BodySource) -> UpstreamSource? {
        (source as? UpstreamSource).flatMap { $0.isParent ? $0 : nil }
    }
}
