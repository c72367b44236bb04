import ChunkStore
import LayerDelta
import NIOCore
import OCI
import OCIClient
import PullThrough
import RegistryCore
import Support
import Upstream

/// Decides whether one blob arrives as a delta, and falls back to the blob itself from wherever the delta fails.
actor LayerFetch: LayerTransfer {
    private enum Mode {
        case undecided
        case delta(DeltaDownload, DeltaRequest, size: Int64, isPrivate: Bool)
        /// The reason is counted once the first bytes arrive; nil after that, and for a blob that is not a layer.
        case whole(WholeLayerReason?)
    }

    /// While no rebuilt bytes are ready, a few bytes of the layer itself are fetched at this interval. They keep clients
    /// and waiting peers from timing out.
    private static let keepAliveInterval = Duration.seconds(4)
    private static let keepAliveSize: Int64 = 256
    /// How long an interrupted delta is retried before other peers and sources are considered.
    private static let resumeWindow = Duration.seconds(20)

    private let name: LayerName
    private let request: FetchRequest
    private let context: DeltaContext
    private var mode = Mode.undecided

    init(_ name: LayerName, _ request: FetchRequest, _ context: DeltaContext) {
        (self.name, self.request, self.context) = (name, request, context)
    }

    nonisolated var sources: [Fallback<any BodySource>] {
        request.sources.map {
            Fallback(DeltaSource(fetch: self, plain: $0.member), onAnyFailure: $0.onAnyFailure)
        }
    }

    func end() async { if case .delta(let download, _, _, _) = mode { await download.end() } }

    // MARK: deciding

    /// Starts a delta over the first channel that offers one.
    /// - Throws: if no sender could be reached. The decision is then still open.
    private func decide(size: Int64?, from offset: Int64, isPublic: Bool, over channels: [any DeltaChannel])
        async throws(UpstreamFailure)
    {
        guard case .undecided = mode else { return }
        do {
            guard let target = try await target(size: size) else {
                mode = .whole(nil)
                return
            }
            guard !channels.isEmpty else { throw WholeLayerReason.sourceHasNoDeltas }
            let settings = context.settings.withLock { $0 }
            guard settings.isEnabled else { throw WholeLayerReason.disabled }
            if context.failures.withLock({ $0.value(for: name.digest, now: .now) != nil }) {
                throw WholeLayerReason.failed
            }
            if offset > target.size / 2, await !context.cache.hasPartial(of: name.digest) {
                throw WholeLayerReason.resumed
            }
            let bases = await context.finder.bases(
                for: target, includesPrivate: !isPublic, searchesWidely: true)
            for (index, channel) in channels.enumerated() {
                do {
                    mode = try await start(target, bases, settings, over: channel)
                    return
                } catch {
                    if index == channels.count - 1 || error as? WholeLayerReason == .fastLink { throw error }
                }
            }
        } catch let failure as UpstreamFailure {
            guard failure.isInterruption, failure.status == nil else {
                mode = .whole(.sourceHasNoDeltas)
                return
            }
            if case .unable = failure {
                mode = .whole(.failed)
                return
            }
            throw failure
        } catch {
            mode = .whole(WholeLayerReason(error))
        }
    }

    /// Returns nil if the blob is known not to be a layer.
    private func target(size: Int64?) async throws(WholeLayerReason) -> TargetLayer? {
        var manifest: Manifest?
        if let lister = try? await context.store.peekReference(name.repository.partName(of: name.digest)) {
            manifest = try? await context.store.parsedManifest(lister.digest)
        }
        guard let size else { throw .noBase }
        guard size <= DeltaHeader.sizeLimit else { return nil }
        let target = TargetLayer(name: name, size: size, siblings: manifest?.layers ?? [])
        guard manifest == nil || target.descriptor?.isArchive == true else { return nil }
        guard size >= TargetLayer.smallest else { throw .small }
        return target
    }

    private func start(
        _ target: TargetLayer, _ bases: [BaseCandidate], _ settings: DeltaSettings,
        over channel: any DeltaChannel
    )
        async throws -> Mode
    {
        let recompresses = settings.isMetered || target.isUncompressed
        guard !bases.isEmpty || recompresses else { throw WholeLayerReason.noBase }
        var request = DeltaRequest(target: name, bases: [], effort: settings.effort, format: .newest)
        request.offer(bases, acceptsNone: recompresses)
        if !settings.isMetered,
            try await context.isFast(channel, request, mayProbe: target.size >= TargetLayer.smallestProbed)
        {
            throw WholeLayerReason.fastLink
        }
        let (reply, isPrivate) = try await channel.call(.status(after: 0), request)
        // Until the digest is verified, the sender chooses which bytes of the bases the layer's readers get.
        if !isPrivate, channel is RegistryDeltaChannel, bases.contains(where: { !$0.isPublic }) {
            return try await start(target, bases.filter(\.isPublic), settings, over: channel)
        }
        let status = try DeltaStatus(parsing: reply)
        if case .refused(let reason) = status {
            guard reason == .baseUnavailable, recompresses, !bases.isEmpty else { throw reason }
            return try await start(target, [], settings, over: channel)
        }
        let download = DeltaDownload(
            request, status: status, of: target, bases: bases, over: channel, context)
        return .delta(download, request, size: target.size, isPrivate: isPrivate)
    }

    private func countWhole() {
        guard case .whole(let reason?) = mode else { return }
        mode = .whole(nil)
        context.count(reason, name)
    }

    // MARK: reading

    /// Returns the next bytes from the delta, or nil if the rest must be fetched whole.
    fileprivate func bytes(from offset: Int64) async throws(UpstreamFailure) -> [UInt8]? {
        guard case .delta(let download, let request, let size, _) = mode else { return nil }
        do {
            while true {
                if let bytes = try await download.bytes(from: offset, within: Self.keepAliveInterval) {
                    return bytes
                }
                let range = offset..<offset + Self.keepAliveSize
                guard range.upperBound < size else { continue }
                if let bytes = await keepAlive(range, request, download.channel) { return bytes }
            }
        } catch let failure as UpstreamFailure {
            throw failure
        } catch {
            if Task.isCancelled { throw .cancelled }
            let reason = WholeLayerReason(error)
            if reason == .failed {
                context.logger.warning(
                    "the delta for \(name.reference) from \(download.channel.name) is unusable: \(error)")
                context.failures.withLock { $0.set((), for: name.digest, until: .now + .seconds(3600)) }
            }
            mode = .whole(reason)
            await download.end()
            countWhole()
            return nil
        }
    }

    /// Returns nil on any failure, because the transfer of the delta reports a broken link.
    private nonisolated func keepAlive(
        _ range: Range<Int64>, _ request: DeltaRequest, _ channel: any DeltaChannel
    ) async -> [UInt8]? {
        let reply = OneShot<[UInt8]?>()
        let call = Task { reply.fulfil(try? await channel.call(.layerBytes(range), request).bytes) }
        defer { call.cancel() }
        let bytes = (try? await reply.value(within: .seconds(2))) ?? nil
        return bytes?.count == range.count ? bytes : nil
    }

    /// Opens the blob at a source, as `BodySource.open` does.
    fileprivate func open(_ plain: any BodySource, from offset: Int64) async throws(UpstreamFailure)
        -> UpstreamResponse
    {
        let channels = Self.channel(to: plain).map { [$0] } ?? []
        try await decide(
            size: request.size, from: offset, isPublic: request.access == .public, over: channels)
        if case .delta(let download, _, let size, let isPrivate) = mode, download.channel.name == plain.name {
            download.resume()
            var metadata = UpstreamMetadata()
            (metadata.offset, metadata.total, metadata.length) = (offset, size, size - offset)
            (metadata.authenticated, metadata.isPublic) = (isPrivate, !isPrivate)
            return UpstreamResponse(
                metadata: metadata, body: RebuiltBody(self, plain, offset..<size, isPrivate: isPrivate))
        }
        let response = try await plain.open(from: offset, to: nil, validator: nil)
        // Another source answers while the sender of the delta does not.
        if case .delta(let download, _, _, _) = mode {
            mode = .whole(.failed)
            await download.end()
        }
        countWhole()
        return response
    }

    private static func channel(to source: any BodySource) -> (any DeltaChannel)? {
        (source as? RegistryBlobSource).flatMap { $0.isNode ? RegistryDeltaChannel(source: $0) : nil }
    }

    func fill(_ ingest: Ingest, size: Int64, isPublic: Bool, from peer: PeerName) async throws {
        guard let peers = context.peers else { return }
        // A parent comes first, because it can fetch a base that it lacks.
        let parent = request.sources.first.flatMap { Self.channel(to: $0.member) }.map { [$0] } ?? []
        var offset = ingest.contiguousEnd
        try await decide(
            size: size, from: offset, isPublic: isPublic,
            over: parent + [PeerDeltaChannel(peers: peers, peer: peer)])
        var deadline = ContinuousClock.now + Self.resumeWindow
        while offset < size, case .delta(let download, _, _, _) = mode {
            download.resume()
            let next: [UInt8]?
            do { next = try await bytes(from: offset) } catch {
                guard .now < deadline else { throw error }
                try await Task.sleep(for: .milliseconds(500))
                continue
            }
            guard let next else { break }
            try await ingest.write(next, at: offset)
            (offset, deadline) = (offset + Int64(next.count), .now + Self.resumeWindow)
        }
        countWhole()
    }
}

extension DeltaContext {
    /// - Parameter mayProbe: whether to measure the link unless it was slow recently.
    func isFast(_ channel: any DeltaChannel, _ request: DeltaRequest, mayProbe: Bool) async throws -> Bool {
        let known = fastLinks.withLock { $0.value(for: channel.name, now: .now) }
        // Measuring a fast link again costs nothing, whereas mistaking a slow one for fast costs the whole layer.
        guard mayProbe, known != false else { return known ?? false }
        let isFast = try await channel.isFast(request)
        fastLinks.withLock { $0.set(isFast, for: channel.name, until: .now + .seconds(isFast ? 10 : 600)) }
        return isFast
    }
}

private struct DeltaSource: BodySource {
    let fetch: LayerFetch
    let plain: any BodySource

    var name: String { plain.name }

    func open(from offset: Int64, to end: Int64?, validator: String?) async throws(UpstreamFailure)
        -> UpstreamResponse
    {
        guard end == nil else { return try await plain.open(from: offset, to: end, validator: validator) }
        return try await fetch.open(plain, from: offset)
    }

    func sentBadData() { plain.sentBadData() }
}

/// The bytes of a layer from its delta, continued by the layer itself if the delta fails.
private final class RebuiltBody: UpstreamBody {
    private let fetch: LayerFetch
    private let plain: any BodySource
    private let isPrivate: Bool
    private let state: Watched<(range: Range<Int64>, rest: (any UpstreamBody)?)>

    init(_ fetch: LayerFetch, _ plain: any BodySource, _ range: Range<Int64>, isPrivate: Bool) {
        (self.fetch, self.plain, self.isPrivate, state) = (fetch, plain, isPrivate, Watched((range, nil)))
    }

    func next() async throws(UpstreamFailure) -> ByteBuffer? {
        let (range, rest) = state.value
        if let rest { return try await rest.next() }
        guard !range.isEmpty else { return nil }
        if let bytes = try await fetch.bytes(from: range.lowerBound) {
            state.update { $0.range = range.dropFirst(bytes.count) }
            return ByteBuffer(bytes: bytes)
        }
        let response = try await plain.open(from: range.lowerBound, to: nil, validator: nil)
        guard response.metadata.offset == range.lowerBound, response.metadata.authenticated == isPrivate
        else {
            // The download opens the source again, and then handles such a response.
            response.body.cancel()
            throw .cutShort(upstream: plain.name, received: range.lowerBound, expected: range.upperBound)
        }
        state.update { $0.rest = response.body }
        return try await response.body.next()
    }

    func cancel() { state.value.rest?.cancel() }
}
