import ChunkStore
import LayerDelta
import NIOCore
import OCI
import OCIClient
import PullThrough
import RegistryCore
import Support
import Synchronization
import Upstream

/// Decides whether one blob arrives as a delta, and falls back to the blob itself from wherever the delta fails.
actor LayerFetch: LayerTransfer {
    private enum Mode {
        case undecided
        /// Plain bytes measure the link before a delta is requested.
        case measuring(Candidate)
        /// Plain bytes may arrive while the sender is asked for a delta.
        case requesting(Task<Void, Never>)
        case delta(DeltaDownload, DeltaRequest, size: Int64, isPrivate: Bool)
        /// The reason is counted once the first bytes arrive; nil after that, and for a blob that is not a layer.
        case whole(WholeLayerReason?)
    }

    /// A delta that can be requested.
    private struct Candidate {
        let target: TargetLayer
        let bases: [BaseCandidate]
        let settings: DeltaSettings
        let channels: [any DeltaChannel]
    }

    /// While no rebuilt bytes are ready, a few bytes of the layer itself are fetched at this interval. They keep clients
    /// and waiting peers from timing out.
    private static let keepAliveInterval = Duration.seconds(4)
    private static let keepAliveSize: Int64 = 256
    /// How long an interrupted delta is retried before other peers and sources are considered.
    private static let resumeWindow = Duration.seconds(20)

    let name: LayerName
    private let request: FetchRequest
    let context: DeltaContext
    /// The bases of a module zip; nil for a layer.
    private let zipBases: [BaseCandidate]?
    private let usesDelta = Atomic(false)
    private var mode = Mode.undecided {
        didSet {
            switch mode {
            case .undecided, .whole:
                usesDelta.store(false, ordering: .relaxed)
                lease = nil
            case .measuring, .requesting, .delta: usesDelta.store(true, ordering: .relaxed)
            }
        }
    }
    private var use: SenderLink.Use?
    /// Keeps the likely bases while the first bytes of the layer need space.
    private var lease: BaseLease?
    /// Set if the plain layer may be faster than the delta.
    private var pacing: (channel: any DeltaChannel, request: DeltaRequest, size: Int64)?
    /// Whether the layer's readers were admitted before the sender replied, and as to a public layer.
    private var isServedAsPublic = false
    /// Whether a client waits, and all bases are from other repositories, which seldom help.
    private var hasOnlyUnlikelyBases = false
    private var plainBytes: Int64 = 0
    private var lastDelivery = ContinuousClock.now

    init(_ name: LayerName, _ request: FetchRequest, _ context: DeltaContext, bases: [BaseCandidate]? = nil) {
        (self.name, self.request, self.context, zipBases) = (name, request, context, bases)
    }

    nonisolated var sources: [Fallback<any BodySource>] {
        request.sources.map {
            Fallback(DeltaSource(fetch: self, plain: $0.member), onAnyFailure: $0.onAnyFailure)
        }
    }

    nonisolated var isRebuilding: Bool { usesDelta.load(ordering: .relaxed) }

    func end() async {
        use = nil
        let last = exchange(&mode, with: .whole(nil))
        if case .requesting(let task) = last { task.cancel() }
        if case .delta(let download, _, _, _) = last { await download.end() }
    }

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
            context.wholeLayers.begin(target, hasBase: zipBases.map { !$0.isEmpty })
            guard let channel = channels.first else { throw WholeLayerReason.sourceHasNoDeltas }
            let link = context.link(to: channel.name)
            use = SenderLink.Use(link, size: target.size)
            let settings = context.settings.withLock { $0 }
            guard settings.isEnabled else { throw WholeLayerReason.disabled }
            if context.failures.withLock({ $0.value(for: name.digest, now: .now) != nil }) {
                throw WholeLayerReason.failed
            }
            if offset > target.size / 2, await !context.cache.hasPartial(of: name.digest) {
                throw WholeLayerReason.resumed
            }
            let bases =
                if let zipBases { zipBases } else {
                    await context.affordable(
                        context.finder.bases(for: target, includesPrivate: !isPublic, searchesWidely: true),
                        for: target)
                }
            context.wholeLayers.begin(target, hasBase: bases.contains { $0.rank != .other })
            lease = context.store.lease(bases: bases.filter { $0.rank == .likely }.map(\.name.digest))
            let candidate = Candidate(target: target, bases: bases, settings: settings, channels: channels)
            let probe = DeltaRequest(target: name, bases: [], effort: settings.effort)
            hasOnlyUnlikelyBases =
                !context.prefersFewerBytes && !target.isUncompressed && !bases.isEmpty
                && bases.allSatisfy { $0.rank == .other }
            // If the probe fails, the request for the delta finds the cause, and tries the other channels.
            if !bases.isEmpty || target.isUncompressed, !context.prefersFewerBytes,
                (try? await link.needsPacing(
                    isNearby: { @Sendable in try await channel.isNearby(probe) },
                    probe: { @Sendable in try await channel.probe(probe, over: link) })) == true
            {
                (mode, pacing) = (.measuring(candidate), (channel, probe, target.size))
            } else if hasOnlyUnlikelyBases {
                // Plain bytes begin if the sender has not chosen bases in time.
                (mode, pacing) = (.measuring(candidate), (channel, probe, target.size))
                requestDelta()
                let deadline = ContinuousClock.now + link.allowance(for: target.size)
                while isDoubtful, .now < deadline, !Task.isCancelled {
                    try? await Task.sleep(for: .milliseconds(10))
                }
                if !isDoubtful { pacing = nil }
            } else {
                mode = try await start(candidate)
            }
        } catch {
            mode = .whole(try Self.reason(for: error))
        }
    }

    private func start(_ candidate: Candidate) async throws -> Mode {
        var failure: any Error = WholeLayerReason.sourceHasNoDeltas
        let bases = candidate.bases.filter { $0.isPublic || !isServedAsPublic }
        for channel in candidate.channels {
            // Only the registry's upstream is trusted with the private layers of other repositories, which it supplies.
            let bases = bases.filter { channel is RegistryDeltaChannel || $0.isReadable(with: name) }
            do { return try await start(candidate.target, bases, candidate.settings, over: channel) } catch {
                failure = error
            }
        }
        throw failure
    }

    /// Requests the delta, unless that was done before, without waiting for the reply.
    func requestDelta() {
        guard case .measuring(let candidate) = mode else { return }
        mode = .requesting(
            Task {
                let result: Mode
                do { result = try await start(candidate) } catch {
                    result = .whole((try? Self.reason(for: error)) ?? .failed)
                }
                if case .requesting = mode {
                    mode = result
                    if case .delta(_, _, _, isPrivate: true) = result, isServedAsPublic {
                        abandonDelta(.failed)
                    }
                } else if case .delta(let download, _, _, _) = result {
                    await download.end()
                }
            })
    }

    /// Continues with the plain layer, without waiting for the delta's work to stop.
    func abandonDelta(_ reason: WholeLayerReason) {
        let reason = reason == .fastLink && isDoubtful ? .noBase : reason
        switch exchange(&mode, with: .whole(reason)) {
        case .undecided, .measuring: break
        case .requesting(let task): task.cancel()
        case .delta(let download, _, let size, _):
            // A complete delta has been counted.
            if download.rebuilt == size { mode = .whole(nil) }
            Task { await download.end() }
        case .whole(let earlier): mode = .whole(earlier)
        }
        countWhole()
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

    /// The bytes that the delta has yielded and taken; nil if the rest must be fetched whole.
    var progress: (rebuilt: Int64, received: Int64)? {
        guard case .delta(let download, _, _, _) = mode else { return isRebuilding ? (0, 0) : nil }
        return (download.rebuilt, download.received)
    }

    /// Whether the sender will probably find no base, and has not said so yet.
    var isDoubtful: Bool {
        if case .delta(let download, _, _, _) = mode, download.hasBases { return false }
        return hasOnlyUnlikelyBases && isRebuilding
    }

    func log(_ step: Pacer.Step, _ now: Pacer.Progress) {
        context.logger.debug(
            "pacing \(name.digest): \(step) after \(Int(now.time * 1000)) ms",
            metadata: [
                "offset": "\(now.offset)", "rebuilt": "\(now.rebuilt)", "delta_bytes": "\(now.deltaBytes)",
                "link_rate": "\((now.linkRate ?? 0).rounded())",
            ])
    }

    /// Records bytes that did not wait for the delta.
    func received(plain range: Range<Int64>) {
        (plainBytes, lastDelivery) = (plainBytes + Int64(range.count), .now)
        if range.upperBound == pacing?.size { abandonDelta(.fastLink) }
    }

    /// Returns the next bytes from the delta, or nil if the rest must be fetched whole.
    func bytes(from offset: Int64) async throws(UpstreamFailure) -> ByteBuffer? {
        while case .delta = mode {
            if let bytes = try await poll(from: offset, within: Self.keepAliveInterval) {
                return ByteBuffer(bytes: bytes)
            }
        }
        return nil
    }

    /// Returns the next bytes from the delta, or nil if there are none in time.
    func poll(from offset: Int64, within timeout: Duration) async throws(UpstreamFailure) -> [UInt8]? {
        guard case .delta(let download, let request, let size, _) = mode else {
            do { if timeout > .zero { try await Task.sleep(for: timeout) } } catch { throw .cancelled }
            return nil
        }
        do {
            let bytes = try await download.bytes(from: offset, plainBytes: plainBytes, within: timeout)
            guard bytes != nil || .now - lastDelivery >= Self.keepAliveInterval else { return nil }
            lastDelivery = .now
            let range = offset..<offset + Self.keepAliveSize
            guard bytes == nil, range.upperBound < size else { return bytes }
            return await download.channel.keepAlive(range, request)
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

    /// Opens the blob at a source, as `BodySource.open` does.
    func open(_ plain: any BodySource, from offset: Int64) async throws(UpstreamFailure)
        -> UpstreamResponse
    {
        let start = ContinuousClock.now
        let channels = Self.channel(to: plain).map { [$0] } ?? []
        try await decide(
            size: request.size, from: offset, isPublic: request.access == .public, over: channels)
        if let pacing, pacing.channel.name == plain.name, isRebuilding, offset < pacing.size {
            return try await openPaced(plain, offset..<pacing.size, since: start)
        }
        if case .delta(let download, _, let size, let isPrivate) = mode, download.channel.name == plain.name {
            download.resume()
            var metadata = UpstreamMetadata()
            (metadata.offset, metadata.total, metadata.length) = (offset, size, size - offset)
            (metadata.authenticated, metadata.isPublic) = (isPrivate, !isPrivate)
            return UpstreamResponse(
                metadata: metadata, body: RebuiltBody(self, plain, offset..<size, isPrivate: isPrivate))
        }
        let response = try await plain.open(from: offset, to: nil, validator: nil)
        // If there is a delta, another source answers while its sender does not.
        abandonDelta(.failed)
        guard use != nil, !channels.isEmpty else { return response }
        return UpstreamResponse(
            metadata: response.metadata, body: MeasuredBody(response.body, over: context.link(to: plain.name))
        )
    }

    private func openPaced(
        _ plain: any BodySource, _ range: Range<Int64>, since start: ContinuousClock.Instant
    )
        async throws(UpstreamFailure) -> UpstreamResponse
    {
        let response = try await plain.open(from: range.lowerBound, to: nil, validator: nil)
        let isPrivate = response.metadata.authenticated
        isServedAsPublic = !isPrivate
        if case .delta(let download, _, _, let wasPrivate) = mode {
            if wasPrivate, !isPrivate { abandonDelta(.failed) } else { download.resume() }
        }
        guard response.metadata.offset == range.lowerBound, response.metadata.total == range.upperBound else {
            abandonDelta(.failed)
            return response
        }
        let reader = PacedReader(
            self, range: range, over: context.link(to: plain.name), since: start, body: response.body
        ) { try await plain.resume($0..<range.upperBound, isPrivate: isPrivate).drain(into: $1) }
        return UpstreamResponse(
            metadata: response.metadata,
            body: RebuiltBody(self, plain, range, isPrivate: isPrivate, paced: reader))
    }

    func fill(_ ingest: Ingest, digest: Digest?, size: Int64, isPublic: Bool, from peer: PeerName)
        async throws
    {
        guard let peers = context.peers else { return }
        // A parent comes first, because it can fetch a base that it lacks.
        let parent = request.sources.first.flatMap { Self.channel(to: $0.member) }.map { [$0] } ?? []
        let start = ContinuousClock.now
        var offset = ingest.contiguousEnd
        try await decide(
            size: size, from: offset, isPublic: isPublic,
            over: parent + [PeerDeltaChannel(peers: peers, peer: peer)])
        var deadline = ContinuousClock.now + Self.resumeWindow
        var paced = pacedReader(from: offset, since: start)
        while offset < size, isRebuilding {
            if case .delta(let download, _, _, _) = mode { download.resume() }
            let next: ByteBuffer?
            do {
                next =
                    if let paced { try await paced.bytes(from: offset) } else {
                        try await bytes(from: offset)
                    }
            } catch {
                guard .now < deadline else { throw error }
                // The sender may not have the plain bytes yet, so the delta continues without pacing.
                (paced, pacing) = (nil, nil)
                try await Task.sleep(for: .milliseconds(500))
                requestDelta()
                if case .requesting(let task) = mode { await task.value }
                continue
            }
            guard let next else { break }
            try await ingest.write(Array(buffer: next), at: offset)
            (offset, deadline) = (offset + Int64(next.readableBytes), .now + Self.resumeWindow)
        }
        countWhole()
        // Changing to the peers wastes the bytes in flight, so it pays only for a long rest, or after a failure.
        guard size - offset < 128 << 20 else { return }
        while offset < size, let next = try? await paced?.plainBytes(from: offset) {
            try await ingest.write(Array(buffer: next), at: offset)
            offset += Int64(next.readableBytes)
        }
    }

    private func pacedReader(from offset: Int64, since start: ContinuousClock.Instant) -> PacedReader? {
        guard let (channel, request, size) = pacing, isRebuilding, offset < size else { return nil }
        return PacedReader(self, range: offset..<size, over: context.link(to: channel.name), since: start) {
            offset, receive in
            try await channel.send(.layerBytes(offset..<size), request) {
                try await receive(ByteBuffer(bytes: $0))
            }
        }
    }
}
