import ChunkStore
import Deflate
import LayerDelta
import PeerExchange
import PullThrough
import Support
import Synchronization
import Upstream

/// Receives one delta and rebuilds its layer. One task appends the delta to a file, and another decodes that file, so
/// an interruption of the link loses neither bytes nor work.
final class DeltaDownload: Sendable {
    private struct State: Sendable {
        /// Rebuilt bytes that the reader has not taken yet.
        var ready: (offset: Int64, bytes: [UInt8])?
        /// The rebuilt bytes before this offset are not needed.
        var wanted: Int64 = 0
        var rebuilt: Int64 = 0
        var received: Int64 = 0
        /// A base whose expansion began before the delta did.
        var prepared: BaseLayer?
        /// The number of the layer's bytes that were fetched plain meanwhile.
        var plainBytes: Int64 = 0
        /// The failure that ends the download.
        var failure: (any Error)?
        /// Set while the transfer waits for `resume`.
        var interruption: UpstreamFailure?
    }

    let delta: DeltaCandidate.Accepted
    private let demand: Watched<DownloadDemand>
    private let report: @Sendable (DeltaPlan.Event) -> Void
    private let context: DeltaContext
    private let state = Watched(State())
    private let task = Mutex<Task<Void, Never>?>(nil)

    /// - Parameter report: receives the events `basesChosen` and `completed`.
    init(
        _ delta: DeltaCandidate.Accepted, demand: Watched<DownloadDemand>, _ context: DeltaContext,
        report: @escaping @Sendable (DeltaPlan.Event) -> Void
    ) {
        self.delta = delta
        self.demand = demand
        self.context = context
        self.report = report
        let running = Task {
            do { try await run() } catch { state.update { $0.failure = error } }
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
        if state.value.wanted < target.size { task.withLock { $0 }?.cancel() }
    }

    func waitUntilStopped() async { await task.withLock { $0 }?.value }

    /// The number of bytes that the delta has yielded.
    var rebuilt: Int64 { state.value.rebuilt }
    /// The number of bytes of the delta that have crossed the link.
    var received: Int64 { state.value.received }

    func resume() { state.update { $0.interruption = nil } }

    /// Returns the next bytes from `offset`, or nil if none are ready in time.
    /// - Throws: `UpstreamFailure` if the transfer is interrupted until `resume`. Any other error is final.
    func bytes(from offset: Int64, plainBytes: Int64 = 0, within timeout: Duration) async throws -> [UInt8]? {
        state.update { state in
            state.wanted = offset
            state.plainBytes = plainBytes
            if let (start, bytes) = state.ready, start + Int64(bytes.count) <= offset { state.ready = nil }
        }
        let now = try await state.wait(within: timeout, clock: clock) {
            $0.ready != nil || $0.failure != nil || $0.interruption != nil
        }
        if let (start, bytes) = now.ready {
            guard start <= offset else { throw WholeLayerReason.resumed }
            state.update { ($0.ready, $0.wanted) = (nil, start + Int64(bytes.count)) }
            return start == offset ? bytes : Array(bytes[Int(offset - start)...])
        }
        if let failure = now.failure {
            throw (failure as? UpstreamFailure).map { DeltaError.failed("\($0)") } ?? failure
        }
        if let interruption = now.interruption { throw interruption }
        return nil
    }

    private func run() async throws {
        context.store.postponeIndexing()
        var (request, status) = (delta.request, delta.status)
        let preparing = Task {
            if delta.status == .fetching { await prepareLikelyBase(delta.request.format) }
        }
        defer { preparing.cancel() }
        var wait = SenderWait(for: target, isLinkLimited: context.isLinkLimited, now: clock.now)
        var poll = LongPoll(clock: clock)
        while status.bases == nil {
            try await pause(after: status, &wait, &poll)
            status = try await retrying { [request] in
                try await self.status(of: request, after: 0, isRetry: $0)
            }
        }
        let used = status.bases ?? []
        try request.accept(used, among: bases)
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
        let ask = { @Sendable [channel] (poll: StatusPoll) in
            var request = request
            request.poll = poll
            return try DeltaStatus(parsing: try await channel.call(.status(after: size), request).bytes)
        }
        if !isRetry, demand.value == .background,
            let status = try await demand.interrupting(when: { $0 != .background }, { try await ask(.long) })
        {
            return status
        }
        return try await ask(StatusPoll(briefFor: demand.value))
    }

    /// Waits until the next request is due, after a status without new bytes.
    /// - Throws: `WholeLayerReason` if the delta is not worth waiting for.
    private func pause(after status: DeltaStatus, _ wait: inout SenderWait, _ poll: inout LongPoll)
        async throws
    {
        switch wait.next(after: status, demand: demand.value, now: clock.now) {
        case .giveUp(let reason): throw reason
        case .ask(let backoff):
            // Sites that were refused together must not return together.
            try await demand.wait(within: backoff * Double.random(in: 0.5...1), clock: clock) {
                $0 == .client
            }
            try await poll.waitForTurn()
        }
    }

    /// Repeats `body` after each interruption, once the reader has asked to resume.
    private func retrying<Value>(_ body: (_ isRetry: Bool) async throws -> Value) async throws -> Value {
        var refusals = 0
        var isRetry = false
        while true {
            do { return try await body(isRetry) } catch let failure as UpstreamFailure {
                switch SenderFailure(failure) {
                case .unsupported: throw failure
                case .overloaded where demand.value != .client:
                    if await channel.servesLayer(delta.request) { refusals += 1 }
                case .unable, .overloaded: refusals += 1
                case .unreachable: break
                }
                try Task.checkCancellation()
                // The sender is there, but keeps failing.
                guard refusals <= 2 else { throw failure }
                isRetry = true
                state.update { $0.interruption = failure }
                try await state.wait { $0.interruption == nil }
            }
        }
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
        while !isComplete {
            isComplete = try await retrying { isRetry in
                let status =
                    if let status = known.take() { status } else {
                        try await self.status(of: request, after: file.size, isRetry: isRetry)
                    }
                guard case .available(let size, let isComplete, _, let tail) = status,
                    size > file.size || isComplete
                else {
                    try await pause(after: status, &wait, &poll)
                    return false
                }
                guard size <= target.size + target.size / 8 + 1 << 20 else { throw DeltaError.tooLarge }
                guard size >= file.size else {
                    throw DeltaError.failed("the sender now has a different delta")
                }
                if size > file.size { try await append(upTo: size, tail: tail, request, to: file) }
                wait.recordProgress(at: clock.now)
                return isComplete
            }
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
        try await withBases(used[...], []) { bases in
            try await context.decoders(for: target).withPermit {
                var decoder = try DeltaDecoder(
                    header, bases: bases,
                    try await context.resources(for: target.name.digest, isUrgent: context.isClientWaiting))
                defer { decoder.cancel() }
                while let bytes = try await decoder.next(from: { try await frames.next(waits: $0) }) {
                    context.store.postponeIndexing()
                    let end = decoder.position
                    try Task.checkCancellation()
                    state.update { $0.rebuilt = end }
                    if end == target.size {
                        report(.completed)
                        context.count(
                            delta: file.size, plainBytes: state.value.plainBytes, of: target,
                            isOpaque: header.isOpaque)
                    }
                    try await state.wait { $0.ready == nil }
                    state.update { if $0.wanted < end { $0.ready = (end - Int64(bytes.count), bytes) } }
                }
            }
        }
    }

    /// Opens the bases. One that a peer has is copied to a temporary file, and is not cached.
    private func withBases(
        _ rest: ArraySlice<BaseCandidate>, _ opened: [BaseLayer], _ body: ([BaseLayer]) async throws -> Void
    ) async throws {
        guard let base = rest.first else { return try await body(opened) }
        let (digest, store) = (base.name.digest, context.store)
        if let layer = state.value.prepared, layer.digest == digest {
            return try await withBases(rest.dropFirst(), opened + [layer], body)
        }
        if let layer = try await context.open(digest) {
            return try await withBases(rest.dropFirst(), opened + [layer], body)
        }
        guard let holder = base.holder,
            let copy = await context.peers?.body(
                ContentRequest(.blob(digest), under: base.name.reference), at: holder)
        else { throw WholeLayerReason.noBase }
        let ingest = try await store.beginIngest(size: base.size)
        do {
            try await copy.run(into: ingest) { 0 }
            _ = try await ingest.seal(as: digest)
            let object = StoredObject(
                digest: digest, size: base.size, body: .file(ingest.slice(0..<base.size).file))
            let layers = store.sources(of: object).map { [BaseLayer(digest, blob: $0.blob)] } ?? []
            try await withBases(rest.dropFirst(), opened + layers, body)
            await ingest.abandon()
        } catch {
            await ingest.abandon()
            throw error
        }
    }
}
