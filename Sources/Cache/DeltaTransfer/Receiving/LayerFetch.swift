import ChunkStore
import LayerDelta
import NIOCore
import OCI
import PeerExchange
import PullThrough
import RegistryCore
import Support
import Synchronization
import Upstream

/// Negotiates and receives the delta of one blob, as its `DeltaPlan` decides.
actor LayerFetch: LayerTransfer {
    let name: LayerName
    let context: DeltaContext
    private let firstSource: LayerSource?
    private let size: Int64?
    private let isPublic: Bool
    /// The bases of a module zip; nil for a layer.
    private let zipBases: [BaseCandidate]?
    private let earlyReply: DeltaCandidate.EarlyReply?
    private let demand: Watched<DownloadDemand>
    private let plan: Watched<DeltaPlan>
    private let chunkBases: ChunkBases
    private let partial: PartialDownload

    // What the plan's effects work with.
    private var candidate: DeltaCandidate?
    private var request: Task<Void, Never>?
    /// Set exactly while the plan's phase is `delta`.
    private var download: DeltaDownload?
    private var use: SenderLink.Use?
    /// Keeps the likely bases while the first bytes of the layer need space.
    private var lease: BaseLease?

    init(
        _ name: LayerName, size: Int64?, isPublic: Bool, firstSource: LayerSource?,
        demand: Watched<DownloadDemand>, _ context: DeltaContext, _ chunkBases: ChunkBases,
        bases: [BaseCandidate]? = nil, earlyReply: DeltaCandidate.EarlyReply? = nil,
        partial: PartialDownload = PartialDownload()
    ) {
        self.name = name
        self.size = size
        self.isPublic = isPublic
        self.context = context
        self.chunkBases = chunkBases
        self.partial = partial
        self.firstSource = firstSource
        zipBases = bases
        self.earlyReply = earlyReply
        self.demand = demand
        plan = Watched(DeltaPlan(now: context.clock.now))
    }

    nonisolated var isRebuilding: Bool { plan.value.isRebuilding }
    nonisolated var savesBytes: Bool { isRebuilding && !isDoubtful }
    nonisolated var isDoubtful: Bool { plan.value.isDoubtful }
    nonisolated var isPaced: Bool { plan.value.pacedSize != nil }
    nonisolated var reduction: SourceMeter.Reduction? { plan.value.reduction }
    private var clock: any MonotonicClock { context.clock }

    nonisolated func note(partial ingest: Ingest?) { partial.ingest = ingest }

    func end() async {
        context.noteEndOfDownload()
        use = nil
        let last = download
        handle(.ended)
        await last?.waitUntilStopped()
    }

    /// Passes an event to the plan, and performs the effects without waiting for their work.
    /// - Parameter accepted: the delta of the event `accepted`.
    func handle(_ event: DeltaPlan.Event, _ accepted: DeltaCandidate.Accepted? = nil) {
        for effect in plan.update({ $0.handle(event) }) {
            switch effect {
            case .request:
                // A neighbor is asked only if it is slow.
                context.noteSlowLink()
                request = Task {
                    do { try await requestDelta() } catch {
                        handle(.declined((try? WholeLayerReason(ofRequest: error)) ?? .failed))
                    }
                }
            case .cancelRequest: request?.cancel()
            case .startDownload:
                // The events of a download have no effects.
                download = accepted.map {
                    DeltaDownload($0, demand: demand, context) { [plan] event in
                        plan.update { _ = $0.handle(event) }
                    }
                }
            case .stopDownload: download.take()?.stop()
            case .rememberFailure:
                let expiry = clock.now + .seconds(3600)
                context.failures.withLock { $0.set((), for: name.digest, until: expiry) }
            // A zip without another version is not expected to have a delta.
            case .count(let reason): if zipBases?.isEmpty != true { context.count(reason, name) }
            }
        }
        if case .whole = plan.value.phase { lease = nil }
    }

    // MARK: deciding

    /// Returns nil if the blob is known not to be a layer.
    private func target(size: Int64?) async throws(WholeLayerReason) -> TargetLayer? {
        guard let repository = name.repository else { return size.map { TargetLayer(name: name, size: $0) } }
        var manifest: Manifest?
        if let lister = try? await context.store.peekReference(repository.partName(of: name.digest)) {
            manifest = try? await context.store.parsedManifest(lister.digest)
        }
        guard let size else { throw .noBase }
        guard size <= DeltaHeader.sizeLimit else { return nil }
        let target = TargetLayer(name: name, size: size, siblings: manifest?.layers ?? [])
        guard manifest == nil || target.descriptor?.isArchive == true else { return nil }
        guard size >= TargetLayer.smallest else { throw .small }
        return target
    }

    /// Starts a delta or a chunk exchange over the first channel that offers one.
    /// - Parameters:
    ///   - supply: the peers that send plain bytes, if the last channel leads to one of them.
    ///   - isOpen: whether plain bytes are arriving already.
    /// - Throws: if no sender could be reached. The decision is then still open.
    private func decide(
        size: Int64?, from offset: Int64, isPublic: Bool, over channels: [any DeltaChannel],
        supply: OfferingPeers? = nil, isOpen: Bool = false
    ) async throws(UpstreamFailure) {
        guard plan.value.phase == .undecided else { return }
        do {
            guard let target = try await target(size: size) else { return handle(.declined(nil)) }
            context.wholeLayers.begin(target, hasBase: zipBases.map { !$0.isEmpty })
            guard let channel = channels.first else { throw WholeLayerReason.sourceHasNoDeltas }
            if !plan.value.isFromNeighbors { context.noteSlowLink() }
            let link = context.link(to: channel.name)
            // Background transfers yield to clients, so they do not count toward a client's share of the link.
            if !target.isSmall, context.isClientWaiting { use = SenderLink.Use(link, size: target.size) }
            var found = try await findCandidate(for: target, from: offset, isPublic: isPublic, over: channels)
            let hasLikelyBase = found.bases.contains { $0.rank == .likely }
            lease = context.store.lease(bases: found.bases.filter { $0.rank == .likely }.map(\.name.digest))
            let isOpen = isOpen || plan.value.isFromNeighbors
            let mayPace =
                !target.isSmall && (isOpen || !context.prefersFewerBytes)
                && (!found.bases.isEmpty || found.chunks != nil || target.isUncompressed)
            if mayPace, supply != nil { found.doubtOtherRepositories() }
            candidate = found
            let rate = supply?.linkRate
            // A layer of nearly the same size is probably an earlier version under another name. A peer's plain bytes
            // still come first if the link is fast, or if the peer is passing on its own download.
            let seemsRenamed =
                found.bases.contains { abs($0.size - target.size) <= target.size / 50 }
                && rate ?? 0 < link.slowRate && supply?.body.following == nil
            let areUnlikely =
                mayPace && !target.isUncompressed && !seemsRenamed
                && found.bases.allSatisfy { $0.rank == .other }
            if mayPace && isOpen || areUnlikely && (supply != nil || found.bases.isEmpty) {
                // Plain bytes begin at once.
                handle(.pace(size: target.size, hasOnlyUnlikelyBases: true))
                guard !isOpen, supply != nil, rate ?? 0 < link.slowRate else { return }
                handle(.wantDelta)
                // On a slow link, those that arrive during the choice could be most of the transfer.
                guard hasLikelyBase else { return }
                try? await wait(within: link.allowance(for: target.size, isSlow: rate != nil)) {
                    !$0.isDoubtful
                }
                handle(.waitedForBases)
            } else if mayPace, await channel.needsPacing(found.probe, over: link, knownRate: rate) {
                handle(.pace(size: target.size, hasOnlyUnlikelyBases: areUnlikely))
            } else if areUnlikely {
                // Plain bytes begin if the sender has not chosen bases in time.
                handle(.pace(size: target.size, hasOnlyUnlikelyBases: true))
                handle(.wantDelta)
                try? await wait(within: link.allowance(for: target.size)) { !$0.isDoubtful || $0.seeksChunks }
                handle(.waitedForBases)
            } else {
                try await requestDelta()
            }
        } catch {
            handle(.declined(try WholeLayerReason(ofRequest: error)))
        }
    }

    /// Finds the bases, and decides whether chunks may replace a delta.
    private func findCandidate(
        for target: TargetLayer, from offset: Int64, isPublic: Bool, over channels: [any DeltaChannel]
    ) async throws(WholeLayerReason) -> DeltaCandidate {
        var settings = context.settings.withLock { $0 }
        guard settings.isEnabled else { throw .disabled }
        let now = clock.now
        if context.failures.withLock({ $0.value(for: name.digest, now: now) != nil }) { throw .failed }
        // A delta begins at the start of the layer, whereas chunks that have arrived do not cross again.
        let isLate = offset > target.size / 2 ? await !context.cache.hasPartial(of: name.digest) : false
        if isLate, target.size - offset < TargetLayer.smallestExchanged { throw .resumed }
        let isNear = plan.value.isFromNeighbors
        if isNear { settings.isMetered = false }
        var bases = zipBases ?? []
        if zipBases == nil {
            let all = await context.finder.bases(
                for: target, includesPrivate: !isPublic, searchesWidely: true)
            bases = await context.affordable(all.filter { $0.holder == nil || !isNear }, for: target)
        }
        context.wholeLayers.begin(target, hasBase: bases.contains { $0.rank != .other })
        var found = DeltaCandidate(
            target: target, bases: bases, settings: settings, channels: channels, earlyReply: earlyReply)
        if bases.isEmpty ? chunkBases.mayExist(for: target) : target.size >= TargetLayer.smallestExchanged {
            found.chunks = ChunkExchange.Options(
                finder: chunkBases, includesPrivate: !isPublic, borrows: !isNear
            ) { [partial] in partial.ingest }
            found.skipsDelta = isLate ? .resumed : bases.isEmpty ? .noBase : nil
        } else if isLate {
            throw .resumed
        }
        return found
    }

    private func requestDelta() async throws {
        candidate?.demand = demand.value
        candidate?.prefersChunks = !context.prefersFewerBytes
        guard let accepted = try await candidate?.request(isServedAsPublic: plan.value.isServedAsPublic)
        else { return }
        handle(.accepted(isPrivate: accepted.isPrivate), accepted)
    }

    private func wait(within timeout: Duration? = nil, until condition: @Sendable (DeltaPlan) -> Bool)
        async throws
    {
        try await plan.wait(within: timeout, clock: clock, until: condition)
    }

    // MARK: reading

    /// The bytes that the delta has yielded and taken.
    var progress: (rebuilt: Int64, received: Int64) {
        (download?.rebuilt ?? 0, download?.transferred.bytes ?? 0)
    }

    /// Returns the next bytes from the delta. Returns nil if there are none in time, and when the sender has replied.
    func bytes(from offset: Int64, within timeout: Duration) async throws(UpstreamFailure) -> ByteBuffer? {
        guard let download else {
            do { try await wait(within: timeout) { $0.phase != .measuring && $0.phase != .requesting } } catch
            { throw .cancelled }
            return nil
        }
        let delta = download.delta
        do {
            if let bytes = try await download.bytes(
                from: offset, plainBytes: plan.value.plainBytes, within: timeout)
            {
                handle(.receivedRebuilt(at: clock.now))
                return ByteBuffer(bytes: bytes)
            }
            guard demand.value != .background else { return nil }
            let now = clock.now
            guard let range = plan.update({ $0.keepAlive(from: offset, size: delta.target.size, now: now) })
            else { return nil }
            return await delta.channel.keepAlive(range, delta.request, clock: clock).map {
                ByteBuffer(bytes: $0)
            }
        } catch let failure as UpstreamFailure {
            throw failure
        } catch {
            if Task.isCancelled { throw .cancelled }
            let reason = WholeLayerReason(error)
            if reason == .failed, self.download != nil {
                context.logger.warning(
                    "the delta for \(name.reference) from \(delta.channel.name) is unusable: \(error)")
            }
            handle(.deltaFailed(reason))
            // Its temporary files take space that the rest of the layer may need.
            await download.waitUntilStopped()
            return nil
        }
    }

    /// Continues an interrupted delta.
    func resume() { download?.resume() }

    /// Leaves the rest of the blob, if there is any, to plain bytes.
    func stopRebuilding(isComplete: Bool) {
        // The last piece may have arrived plain, long before the delta reached it.
        if isComplete, let download, download.rebuilt > plan.value.plainBytes { download.complete() }
        handle(.abandon(.fastLink))
    }

    // MARK: with a server

    func open(_ plain: any BodySource, from offset: Int64, gapEnd: Int64?, validator: String?)
        async throws(UpstreamFailure) -> SourceAnswer
    {
        let start = clock.now
        let channels = LayerSource(plain).channels
        guard !channels.isEmpty else {
            // If this source fails, peers can still send a delta or chunks.
            let response = try await plain.open(from: offset, to: gapEnd, validator: nil)
            try await decide(size: size, from: offset, isPublic: isPublic, over: [])
            handle(.abandon(.failed))
            return SourceAnswer(response)
        }
        if let last = download, last.delta.channel.name != plain.name, demand.value != .client {
            handle(.changeSender)
            // The next download continues its file.
            if download == nil { await last.waitUntilStopped() }
        }
        try await decide(size: size, from: offset, isPublic: isPublic, over: channels)
        if let range = pacedRange(from: offset), candidate?.channels.first?.name == plain.name {
            return paced(
                try await plain.open(from: offset, to: nil, validator: nil), plain, range, since: start)
        }
        let link = context.link(to: plain.name)
        if let delta = download?.delta, delta.channel.name == plain.name {
            var metadata = UpstreamMetadata()
            metadata.offset = offset
            metadata.total = delta.target.size
            metadata.authenticated = delta.isPrivate
            metadata.isPublic = !delta.isPrivate
            let rebuild = LayerRebuild(self, from: .server, size: delta.target.size, over: link, since: start)
            return SourceAnswer(metadata, delta: rebuild, plain: plain)
        }
        let response = try await plain.open(from: offset, to: gapEnd, validator: nil)
        // If there is a delta, another source answers while its sender does not.
        handle(.abandon(.failed))
        return SourceAnswer(response)
    }

    /// Continues a plain response from the start of the blob with chunks, if the zone turns out to have most of them.
    func accompany(_ response: UpstreamResponse, from source: LayerSource) async -> SourceAnswer {
        let start = clock.now
        try? await decide(size: size, from: 0, isPublic: isPublic, over: source.channels, isOpen: true)
        return pacedRange(from: 0).map { paced(response, source.plain, $0, since: start) }
            ?? SourceAnswer(response)
    }

    /// Returns the rest of the layer if a `Pacer` chooses its source.
    private func pacedRange(from offset: Int64) -> Range<Int64>? {
        guard let size = plan.value.pacedSize, isRebuilding, offset < size else { return nil }
        return offset..<size
    }

    private func paced(
        _ response: UpstreamResponse, _ plain: any BodySource, _ range: Range<Int64>,
        since start: ContinuousClock.Instant
    ) -> SourceAnswer {
        handle(.openedPlain(isPrivate: response.metadata.authenticated))
        guard response.metadata.offset == range.lowerBound, response.metadata.total == range.upperBound else {
            handle(.abandon(.failed))
            return SourceAnswer(response)
        }
        let link = context.link(to: plain.name)
        return SourceAnswer(
            response.metadata,
            delta: LayerRebuild(self, from: .server, size: range.upperBound, over: link, since: start),
            plain: plain, body: response.body)
    }

    // MARK: with peers

    nonisolated func mayRebuild(from peers: OfferingPeers) -> Bool {
        peers.isRemote || peers.size >= TargetLayer.smallLimit && plan.value.phase == .undecided
    }

    func negotiate(with peers: OfferingPeers, having ingest: Ingest) async throws(UpstreamFailure)
        -> (any DeltaSupply)?
    {
        guard mayRebuild(from: peers) else { return nil }
        if !peers.isRemote { handle(.askedNeighbors) }
        // A parent comes first, because it can fetch a base that it lacks.
        let parent = peers.isRemote ? firstSource?.channels ?? [] : []
        let peer = context.peers.map { [PeerDeltaChannel(peers: $0, peer: peers.holder, clock: clock)] } ?? []
        do {
            try await decide(
                size: peers.size, from: ingest.contiguousEnd, isPublic: peers.isPublic, over: parent + peer,
                supply: peers)
        } catch {
            leavePeers(Task.isCancelled ? .outpaced : .interrupted)
            throw error
        }
        guard isRebuilding else {
            leavePeers(.filled)
            return nil
        }
        let link = context.link(to: parent.first?.name ?? peers.holder.description)
        return LayerRebuild(
            self, from: .peers, size: peers.size, over: link, since: peers.start)
    }

    /// Records how the delta from peers has ended. After neighbors, a source outside the zone decides anew.
    func leavePeers(_ event: DeltaPlan.Event) {
        handle(event)
        handle(.leftNeighbors)
    }
}
