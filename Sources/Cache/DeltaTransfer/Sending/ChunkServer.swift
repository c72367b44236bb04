import ChunkStore
import LayerDelta
import PullThrough
import Support
import Synchronization

/// Serves the summaries and chunks of stored layers and module zips. The caller has checked that the requester may read
/// the blob.
final class ChunkServer: Sendable {
    /// A blob that is unpacked into a temporary file, or waits for that.
    private final class Session: Sendable {
        let sender = OneShot<Result<ChunkSender, any Error>>()
    }

    private struct Entry {
        let session: Session
        let unpacking: Task<Void, Never>
        let isAnonymous: Bool
        var lastUse: ContinuousClock.Instant
    }

    private struct ReplyKey: Hashable {
        let blob: Digest
        let request: [UInt8]
        let effort: DeltaEncoder.Effort
    }

    /// The most blobs that are unpacked at a time. Clients without a login may add half of them.
    private static let sessionLimit = 16
    /// A blob stays unpacked this long after its last request, or for `grace` if another one needs its place.
    private static let lifetime = Duration.seconds(60)
    private static let grace = Duration.seconds(5)
    /// Replies above this size, in bytes, are kept for the requests for their other ranges.
    private static let smallReply = 16 << 10
    private static let cacheLimit = 24 << 20

    private let context: DeltaContext
    private let chooser: BaseChooser
    private let sessions = Mutex<[Digest: Entry]>([:])
    /// The most recently used reply is last.
    private let replies = Mutex<[(key: ReplyKey, bytes: [UInt8])]>([])
    private let replying = SingleFlight<ReplyKey, [UInt8]>()
    /// These bound the memory and the threads. Clients without a login have fewer.
    private let unpackers: AsyncSemaphore
    private let anonymousUnpacker = AsyncSemaphore(1)
    private let anonymousRepliers = AsyncSemaphore(4)

    init(_ context: DeltaContext, chooser: BaseChooser) {
        (self.context, self.chooser) = (context, chooser)
        unpackers = AsyncSemaphore(context.limits.jobs)
    }

    func summary(of digest: Digest, for requester: DeltaRequester) async -> DeltaStatus {
        let sketch: LayerSketch?
        do {
            sketch = try await chooser.sketch(
                of: digest, queueLimit: requester == .authenticated ? 64 : 16, within: StatusPoll.briefHold)
        } catch { return .fetching }
        guard let sketch, let size = await context.size(of: digest) else { return .refused(.noBase) }
        // A blob that is not indexed yet must be chunked first, which on a busy node outlasts the call.
        // Concurrent requests share the work. No request for chunks is as long as this key.
        let key = ReplyKey(
            blob: digest, request: Array(repeating: 0, count: ChunkSender.requestLimit + 1), effort: .normal)
        var sample = cached(key)
        if sample == nil, replying.count < (requester == .authenticated ? 64 : 16) {
            sample = try? await replying.value(for: key, within: .milliseconds(500), clock: context.clock) {
                [self] in
                var writer = WireWriter()
                for id in await context.store.chunkSample(of: digest) { writer.write(id) }
                if !writer.bytes.isEmpty { cache(writer.bytes, for: key) }
                return writer.bytes
            }
        }
        var (reader, storeChunks) = (WireReader(sample ?? []), [UInt64]())
        while let id = try? reader.read(UInt64.self) { storeChunks.append(id) }
        return .summary(ChunkSummary(sketch: sketch, storeChunks: storeChunks, size: size).encoded)
    }

    /// Returns a range of an encoded `ChunkReply`, or nil if the reply ends before it.
    func part(
        _ range: Range<Int64>, ofReplyTo request: [UInt8], about digest: Digest, effort: DeltaEncoder.Effort,
        for requester: DeltaRequester
    ) async -> [UInt8]? {
        let key = ReplyKey(blob: digest, request: request, effort: effort)
        let reply = if let cached = cached(key) { cached } else { await reply(key, for: requester) }
        guard range.lowerBound < reply.count else { return nil }
        let part = reply[Int(range.lowerBound)...].prefix(range.count)
        context.metrics.sentChunkBytes.add(part.count)
        return Array(part)
    }

    /// Releases all unpacked blobs and cached replies.
    func clear() {
        for entry in sessions.withLock({ exchange(&$0, with: [:]) }).values { entry.unpacking.cancel() }
        replies.withLock { $0 = [] }
    }

    // MARK: replies

    private func cached(_ key: ReplyKey) -> [UInt8]? {
        let now = context.clock.now
        sessions.withLock { $0[key.blob]?.lastUse = now }
        return replies.withLock { replies in
            guard let index = replies.firstIndex(where: { $0.key == key }) else { return nil }
            let bytes = replies.remove(at: index).bytes
            replies.append((key, bytes))
            return bytes
        }
    }

    private func reply(_ key: ReplyKey, for requester: DeltaRequester) async -> [UInt8] {
        let isAnonymous = requester != .authenticated
        guard replying.count < (isAnonymous ? 32 : 256),
            let session = session(of: key.blob, isAnonymous: isAnonymous)
        else {
            try? await context.clock.sleep(for: StatusPoll.briefHold)
            return ChunkReply.pending(.fetching).encoded
        }
        // A reply that is late is cached for the repeated request.
        let timeout = StatusPoll.briefHold * 2
        let result = try? await replying.value(for: key, within: timeout, clock: context.clock) { [self] in
            let started = context.clock.now
            let reply = await compute(key, in: session, isAnonymous: isAnonymous)
            let bytes = reply.encoded
            let isLate = context.clock.now - started > timeout
            if bytes.count > (isLate ? 32 : Self.smallReply) { cache(bytes, for: key) }
            return bytes
        }
        return result ?? ChunkReply.pending(.fetching).encoded
    }

    private func compute(_ key: ReplyKey, in session: Session, isAnonymous: Bool) async -> ChunkReply {
        let deadline = context.clock.now + StatusPoll.briefHold
        guard let result = try? await session.sender.value(until: deadline, clock: context.clock) else {
            return .pending(.fetching)
        }
        do {
            let sender = try result.get()
            context.store.postponeIndexing()
            let reply = {
                try await sender.reply(to: key.request, effort: key.effort, within: StatusPoll.briefHold)
            }
            return .ready(isAnonymous ? try await anonymousRepliers.withPermit(reply) : try await reply())
        } catch is CancellationError {
            return .pending(.fetching)
        } catch {
            context.logger.debug("failed to answer a request for chunks of \(key.blob): \(error)")
            return .pending(.refused(WholeLayerReason(error)))
        }
    }

    private func cache(_ bytes: [UInt8], for key: ReplyKey) {
        replies.withLock { replies in
            replies.append((key, bytes))
            var total = replies.reduce(0) { $0 + $1.bytes.count }
            while total > Self.cacheLimit || replies.count > 256 {
                total -= replies.removeFirst().bytes.count
            }
        }
    }

    // MARK: sessions

    /// Returns nil if all places are in use.
    private func session(of digest: Digest, isAnonymous: Bool) -> Session? {
        let now = context.clock.now
        return sessions.withLock { sessions in
            sessions[digest]?.lastUse = now
            if let known = sessions[digest] { return known.session }
            let rivals = sessions.filter { $0.value.isAnonymous || !isAnonymous }
            if rivals.count >= Self.sessionLimit / (isAnonymous ? 2 : 1)
                || sessions.count >= Self.sessionLimit
            {
                guard let oldest = rivals.min(by: { $0.value.lastUse < $1.value.lastUse }),
                    now - oldest.value.lastUse >= Self.grace
                else { return nil }
                sessions.removeValue(forKey: oldest.key)?.unpacking.cancel()
            }
            let session = Session()
            sessions[digest] = Entry(
                session: session, unpacking: Task.detached { await self.run(session, digest, isAnonymous) },
                isAnonymous: isAnonymous, lastUse: now)
            return session
        }
    }

    /// Unpacks a blob, and keeps it until it has been idle for `lifetime`.
    private func run(_ session: Session, _ digest: Digest, _ isAnonymous: Bool) async {
        let lease = context.store.lease(bases: [digest])
        defer { withExtendedLifetime(lease) {} }
        var lifetime = Self.lifetime
        do {
            if await context.size(of: digest) ?? 0 < TargetLayer.smallLimit {
                try await unpack(digest, for: session)
            } else {
                try await (isAnonymous ? anonymousUnpacker : unpackers).withPermit {
                    try await unpack(digest, for: session)
                }
            }
        } catch {
            session.sender.fulfil(.failure(error))
            if !Task.isCancelled {
                context.logger.warning("failed to unpack \(digest) for its chunks: \(error)")
            }
            lifetime = Self.grace
        }
        await PeriodicTask.run(after: lifetime, clock: context.clock) { [lifetime] in
            let now = context.clock.now
            guard let expiry = sessions.withLock({ $0[digest].map { $0.lastUse + lifetime } }), now < expiry
            else { return nil }
            return expiry - now
        }
        sessions.withLock { if $0[digest]?.session === session { $0[digest] = nil } }
        replies.withLock { $0.removeAll { $0.key.blob == digest } }
    }

    private func unpack(_ digest: Digest, for session: Session) async throws {
        guard let object = try await context.store.deltaBase(digest),
            let sources = context.store.sources(of: object)
        else { throw StoreError.unknownDigest(digest) }
        let sender = ChunkSender(
            digest, sources.blob, recipe: await context.cache.recipe(of: digest, .newest),
            try await context.resources(for: digest, isUrgent: true))
        session.sender.fulfil(.success(sender))
        let recipe = try await withTaskCancellationHandler {
            try await sender.finished()
        } onCancel: {
            sender.cancel()
        }
        if let recipe { await context.cache.save(recipe: recipe, of: digest, .newest) }
    }
}
