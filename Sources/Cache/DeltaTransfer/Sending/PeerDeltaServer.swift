import ChunkStore
import LayerDelta
import PeerExchange
import Support

/// Answers the requests of cluster members about deltas, from the content that they may fetch anyway.
struct PeerDeltaServer: Sendable {
    /// How long a status request waits for a download to end.
    private static let downloadTimeout = Duration.milliseconds(500)

    let sender: DeltaSender
    let bases: ChunkBases
    let context: DeltaContext
    let content: any LocalContent
    let peer: PeerIdentity

    func answer(_ bytes: [UInt8]) async -> PeerReply {
        guard sender.isEnabled, let message = try? PeerDeltaMessage(parsing: bytes) else {
            return .unsupported
        }
        switch message {
        case .images(let repository):
            return .ok(
                await context.finder.images(of: repository).filter { $0.isPublic || peer.mayHavePrivate }
                    .encoded)
        case .otherImages(let repository):
            let images = await context.finder.images(besides: repository)
            return .ok(images.filter { $0.isPublic || peer.mayHavePrivate }.encoded(withRepositories: true))
        case .slowLink:
            context.noteSlowLink()
            return .ok([])
        case .similar(let target, let size, let includesPrivate, let summary):
            guard let summary = try? ChunkSummary(parsing: summary) else { return .unsupported }
            context.noteSlowLink()
            let found = await bases.similar(
                to: TargetLayer(name: target, size: size), summary,
                includesPrivate: includesPrivate && peer.mayHavePrivate)
            return .ok(found.encoded)
        case .delta(let request, .summary): return await answer(aboutChunks: .summary, request)
        case .delta(let request, .chunks(let query, let range)):
            return await answer(aboutChunks: .chunks(query, range), request)
        case .delta(_, .padding(let count)): return .ok(Array(repeating: 0, count: count))
        case .delta(let request, .layerBytes(let range)):
            guard let body = await find(request.target),
                body.present.contains(where: {
                    $0.lowerBound <= range.lowerBound && range.upperBound <= $0.upperBound
                })
            else { return .notCached }
            return (try? await body.read(range)).map(PeerReply.ok) ?? .notCached
        case .delta(let request, .status(let after)):
            let ended = context.endedDownloads.value
            switch await resolve(request) {
            case .ready(let delta): return .ok(await sender.status(of: delta, after: after).encoded)
            case .pending(let status):
                if status == .fetching { await waitForDownload(after: ended) }
                return .ok(status.encoded)
            }
        case .delta(let request, .bytes(let range)):
            guard case .ready(let delta) = await resolve(request),
                let file = try? await sender.file(of: delta),
                range.upperBound <= file.size
            else { return .notCached }
            return (try? await file.read(range)).map(PeerReply.ok) ?? .notCached
        }
    }

    private func answer(aboutChunks action: DeltaAction, _ request: DeltaRequest) async -> PeerReply {
        let ended = context.endedDownloads.value
        let target = await availability(of: request.target)
        if target == .fetching, action == .summary { await waitForDownload(after: ended) }
        return await sender.answer(aboutChunks: action, request, for: .authenticated, target: target)
            .map(PeerReply.ok) ?? .notCached
    }

    private func waitForDownload(after ended: Int) async {
        _ = try? await context.endedDownloads.wait(within: Self.downloadTimeout, clock: context.clock) {
            $0 != ended
        }
    }

    private func resolve(_ request: DeltaRequest) async -> DeltaSender.Resolution {
        await sender.resolve(request, for: .authenticated, target: availability(of: request.target)) {
            base, _ in
            await StoreUse.unrecorded { await availability(of: base) }
        }
    }

    private func availability(of layer: LayerName) async -> DeltaSender.Availability {
        guard let body = await find(layer) else { return .unavailable }
        return body.isComplete && !body.isFed ? .stored : .fetching
    }

    /// Public content is found under any name.
    private func find(_ layer: LayerName) async -> (any LocalBody)? {
        for name in [layer.reference, nil] {
            let request = ContentRequest(.blob(layer.digest), under: name)
            if case .cached(let body) = await content.find(request, for: peer) { return body }
        }
        return nil
    }
}
