import ChunkStore
import Deflate
import LayerDelta
import PeerExchange
import PullThrough
import Support
import Synchronization
import Upstream

/// Receives one delta and rebuilds its layer. One task appends the delta to a file, and another decodes that file, so
/// an interruption of the link loses neither bytes nor work. If the sender lacks the bases, a `ChunkExchange` takes the
/// delta's place.
final class DeltaDownload: Sendable {
    private struct State: Sendable {
        var received: Int64 = 0
        /// A base whose expansion began before the delta did.
        var prepared: BaseLayer?
        /// The number of the layer's bytes that were fetched plain meanwhile.
        var plainBytes: Int64 = 0
        var usesChunks = false
        var isCounted = false
    }

    let delta: DeltaCandidate.Accepted
    private let demand: Watched<DownloadDemand>
    private let report: @Sendable (DeltaPlan.Event) -> Void
    private let context: DeltaContext
    private let stream: RebuiltStream
    private let requests: SenderRequests
    private let chunks: ChunkExchange?
    private let state = Watched(State())
    private let task = Mutex<Task<Void, Never>?>(nil)

    /// - Parameter report: receives events that have no effects.
    init(
        _ delta: DeltaCandidate.Accepted, demand: Watched<DownloadDemand>, _ context: DeltaContext,
        report: @escaping @Sendable (DeltaPlan.Event) -> Void
    ) {
        self.delta = delta
        self.demand = demand
        self.context = context
        self.report = report
        stream = RebuiltStream(clock: context.clock)
        let requests = SenderRequests(
            channel: delta.channel, request: delta.request, stream: stream, demand: demand,
            clock: context.clock)
        self.requests = requests
        chunks = delta.chunks.map {
            ChunkExchange(of: delta.target, among: delta.bases, $0, requests, context)
        }
        let running = Task {
            do { try await run() } catch { stream.fail(error) }
            // The base's temporary files take space that the rest of the layer may need.
            state.update { $0.prepared = nil }
        }
        task.withLock { $0 = running }
    }

    private var channel: any DeltaChannel { delta.channel }
    private var target: TargetLayer { delta.target }
    private var bases: [BaseCandidate] { delta.bases }
    private var clock: any MonotonicClock { context.clock }

    /// Stops the work. An incomplete delta stays on disk.
    func stop() {
        // After its last bytes, the download only records its result.
        if stream.rebuilt < target.size || stream.wanted < target.size { task.withLock { $0 }?.cancel() }
    }

    func waitUntilStopped() async { await task.withLock { $0 }?.value }

    /// The number of bytes that the delta has yielded.
    var rebuilt: Int64 { stream.rebuilt }
    /// The bytes of the delta or the chunks that have crossed the link.
    var transferred: SourceMeter.Reduction {
        let state = state.value
        return state.usesChunks
            ? .init(.chunks, received: chunks?.senders ?? [:])
            : .init(.delta, received: [channel.id: state.received])
    }

    func resume() { stream.resume() }

    /// Returns the next bytes from `offset`, or nil if none are ready in time.
    /// - Throws: `UpstreamFailure` if the transfer is interrupted until `resume`. Any other error is final.
    func bytes(from offset: Int64, plainBytes: Int64 = 0, within timeout: Duration) async throws -> [UInt8]? {
        state.update { $0.plainBytes = plainBytes }
        return try await stream.bytes(from: offset, within: timeout)
    }

    /// Counts the layer as rebuilt, once.
    /// - Parameter size: the size of the delta, if parts of it came from an earlier transfer.
    func complete(size: Int64? = nil, isOpaque: Bool = false) {
        guard !state.update({ exchange(&$0.isCounted, with: true) }) else { return }
        let transferred = transferred
        report(.completed(transferred))
        context.count(
            delta: size ?? transferred.bytes, plainBytes: state.value.plainBytes, of: target,
            isOpaque: isOpaque,
            isOfChunks: transferred.method == .chunks)
    }

    private func run() async throws {
        context.store.postponeIndexing()
        do { return try await run(delta.request, delta.status) } catch let refusal as MissingBase {
            report(.seeksChunks)
            state.update { $0.prepared = nil }
            let found = try await chunks?.findBases(after: delta.summaryReply) {
                // A peer that is still downloading the layer already passes its plain bytes on.
                if !channel.isUpstream, !context.prefersFewerBytes { report(.doubted(size: target.size)) }
            }
            if let chunks, let (summary, choice) = found, !choice.bases.isEmpty {
                state.update { $0.usesChunks = true }
                report(.basesChosen)
                return try await chunks.run(summary, choice) { bytes, end in
                    if end == target.size { complete() }
                    try await stream.yield(bytes, upTo: end)
                }
            }
            guard chunks != nil, delta.recompresses, refusal.reason != .resumed else {
                throw found != nil && refusal.reason == .baseUnavailable ? .unrelated : refusal.reason
            }
        }
        let plain = DeltaRequest(
            target: target.name, bases: [], effort: delta.request.effort, format: .newest)
        do { try await run(plain, .fetching) } catch let refusal as MissingBase { throw refusal.reason }
    }

    /// - Throws: `MissingBase` before any bytes are rebuilt.
    private func run(_ offer: DeltaRequest, _ first: DeltaStatus) async throws {
        var (request, status) = (offer, first)
        let preparing = Task {
            if first == .fetching, !offer.bases.isEmpty { await prepareLikelyBase(offer.format) }
        }
        defer { preparing.cancel() }
        var wait = SenderWait(for: target, isLinkLimited: context.isLinkLimited, now: clock.now)
        var poll = LongPoll(clock: clock)
        while status.bases == nil {
            if let refusal = MissingBase(status) { throw refusal }
            try await requests.pause(after: status, &wait, &poll)
            status = try await requests.retrying { [request] in
                try await self.status(of: request, after: 0, isRetry: $0)
            }
        }
        let used = status.bases ?? []
        try request.accept(used, among: bases)
        // A sender that lacks the earlier version may have chosen layers that have only a little in common.
        let chosen = bases.filter { used.contains($0.name.digest) }
        let difference = { [target] (base: BaseCandidate) in abs(base.size - target.size) }
        let hasVersion = chosen.contains {
            $0.rank == .likely || $0.rank == .related && difference($0) <= target.size / 4
        }
        let unused = bases.filter { $0.rank == .likely || difference($0) <= target.size / 50 }
            .map(\.name.digest).filter { !used.contains($0) }
        if !chosen.isEmpty, !hasVersion, !unused.isEmpty,
            let found = try await chunks?.findBases()?.choice.bases,
            let best = found.first(where: { $0.holder != nil }) ?? found.first,
            unused.contains(best.name.digest), let refusal = MissingBase(.refused(.baseUnavailable))
        {
            throw refusal
        }
        report(.basesChosen)
        let lease = context.store.lease(bases: used)
        defer { withExtendedLifetime(lease) {} }
        let (key, cache) = (request.key, context.cache)
        if let file = await cache.complete(key) {
            do { return try await rebuild(from: file) } catch {
                if !Task.isCancelled { await cache.remove(key) }
                throw error
            }
        }
        guard let file = try await cache.begin(key, .receiving, for: target.name.digest) else {
            throw WholeLayerReason.busy
        }
        let receiving = Task { [request, status, wait] in
            do {
                try await receive(request, status, wait, into: file)
                file.state.update { $0.isComplete = true }
            } catch { file.state.update { $0.failure = error } }
        }
        do {
            try await rebuild(from: file)
            // Only the end frame can be missing, without which the delta cannot be passed on.
            let isComplete = try await file.state.wait(within: .seconds(3), clock: clock) { $0.isComplete }
                .isComplete
            receiving.cancel()
            await receiving.value
            await cache.end(file, key, .receiving, isComplete ? .complete : .useless)
        } catch {
            receiving.cancel()
            await receiving.value
            await cache.end(file, key, .receiving, Task.isCancelled ? .interrupted : .useless)
            throw error
        }
    }

    // MARK: receiving

    /// While no client waits, the sender holds the request for a long time. A client that joins interrupts it.
    /// - Parameter isRetry: whether the link may be down. Only a brief request respects the circuit breaker.
    private func status(of request: DeltaRequest, after size: Int64, isRetry: Bool) async throws
        -> DeltaStatus
    {
        let prefersChunks = chunks != nil && size == 0 && !context.prefersFewerBytes
        let ask = { @Sendable [channel] (poll: StatusPoll) in
            var request = request
            request.poll = poll
            request.poll.prefersChunks = prefersChunks
            return try DeltaStatus(parsing: try await channel.call(.status(after: size), request).bytes)
        }
        if !isRetry, demand.value == .background,
            let status = try await demand.interrupting(when: { $0 != .background }, { try await ask(.long) })
        {
            return status
        }
        return try await ask(StatusPoll(briefFor: demand.value))
    }

    private func receive(
        _ request: DeltaRequest, _ first: DeltaStatus, _ wait: SenderWait, into file: DeltaFile
    )
        async throws
    {
        var known: DeltaStatus? = first
        var wait = wait
        var poll = LongPoll(clock: clock)
        var isComplete = false
        var isChecked = channel.isUpstream || context.prefersFewerBytes || file.size > 0
        while !isComplete {
            isComplete = try await requests.retrying { isRetry in
                let status =
                    if let status = known.take() { status } else {
                        try await self.status(of: request, after: file.size, isRetry: isRetry)
                    }
                guard case .available(let size, let isComplete, _, let tail) = status,
                    size > file.size || isComplete
                else {
                    try await requests.pause(after: status, &wait, &poll)
                    return false
                }
                guard size <= target.size + target.size / 8 + 1 << 20 else { throw DeltaError.tooLarge }
                guard size >= file.size else {
                    throw DeltaError.failed("the sender now has a different delta")
                }
                if !isChecked, size >= TargetLayer.smallLimit {
                    isChecked = true
                    if size > 2 * file.size { try await checkSimilarity(request, isComplete ? size : nil) }
                }
                if size > file.size { try await append(upTo: size, tail: tail, request, to: file) }
                wait.recordProgress(at: clock.now)
                return isComplete
            }
        }
    }

    /// Abandons a peer's delta that begins with much new data and saves nothing, because the plain bytes can come from
    /// all holders, and from a faster source.
    /// - Parameter size: the size of the complete delta.
    private func checkSimilarity(_ request: DeltaRequest, _ size: Int64?) async throws {
        guard !target.isUncompressed else { return }
        if let size {
            guard target.isSaved(byDeltaOf: size) else { throw WholeLayerReason.unrelated }
        } else if !bases.contains(where: { $0.holder != nil && request.bases.contains($0.name) }),
            try await chunks?.findBases()?.choice.bases.isEmpty == true
        {
            throw WholeLayerReason.unrelated
        }
    }

    /// - Parameter tail: the bytes before `end` that came with the status.
    private func append(upTo end: Int64, tail: [UInt8], _ request: DeltaRequest, to file: DeltaFile)
        async throws
    {
        let range = max(0, file.size - StatusPoll.overlap)..<end
        var repeated = try await file.read(range.lowerBound..<file.size)[...]
        func receive(_ bytes: [UInt8]) async throws {
            let count = min(repeated.count, bytes.count)
            guard bytes.prefix(count) == repeated.prefix(count) else {
                throw DeltaError.failed("the sender now has a different delta")
            }
            repeated = repeated.dropFirst(count)
            context.link(to: channel.name).record(bytes.count)
            state.update { $0.received += Int64(bytes.count) }
            try await file.append(count == 0 ? bytes : Array(bytes[count...]))
        }
        if tail.count >= range.count {
            try await receive(Array(tail.suffix(range.count)))
        } else {
            try await channel.send(.bytes(range), request, receive: receive)
        }
        guard file.size == end else {
            throw UpstreamFailure.cutShort(upstream: channel.name, received: file.size, expected: end)
        }
    }

    // MARK: rebuilding

    /// Expands the most likely base while the sender fetches the layer. The decoder reports any error.
    private func prepareLikelyBase(_ format: DeltaFormat) async {
        guard context.isClientWaiting, let base = bases.first(where: { $0.rank == .likely }),
            let layer = try? await context.open(base.name.digest),
            let resources = try? await context.resources(for: target.name.digest, isUrgent: true)
        else { return }
        state.update { $0.prepared = layer }
        await layer.prepare(format, resources)
    }

    private func rebuild(from file: DeltaFile) async throws {
        var frames = FrameReader {
            try await file.reaches($0.upperBound, waits: $1) ? try await file.read($0) : nil
        }
        let header = try await frames.header(of: target.name.digest)
        guard header.size == target.size else { throw DeltaError.wrongSubject }
        let used = header.bases.compactMap { digest in bases.first { $0.name.digest == digest } }
        try await context.withBases(used[...], prepared: state.value.prepared) { bases in
            try await context.decoders(for: target).withPermit {
                var decoder = try DeltaDecoder(
                    header, bases: bases,
                    try await context.resources(for: target.name.digest, isUrgent: context.isClientWaiting))
                defer { decoder.cancel() }
                while let bytes = try await decoder.next(from: { try await frames.next(waits: $0) }) {
                    context.store.postponeIndexing()
                    try Task.checkCancellation()
                    if decoder.position == target.size {
                        complete(size: file.size, isOpaque: header.isOpaque)
                    }
                    try await stream.yield(bytes, upTo: decoder.position)
                }
            }
        }
    }
}

extension SourceMeter.Reduction {
    var bytes: Int64 { received.values.reduce(0, +) }
}
