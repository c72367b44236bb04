import ChunkStore
import LayerDelta
import OCI
import PullThrough
import Support
import Synchronization

/// Chooses the bases of a delta by their content, among layers that this node has.
final class BaseChooser: Sendable {
    struct Candidate: Hashable, Sendable {
        let name: LayerName
        let rank: BaseCover.Rank
    }

    private struct Key: Hashable, Sendable {
        let target: Digest
        let candidates: [Candidate]
        let effort: DeltaEncoder.Effort
        let limit: Int
    }

    private let context: DeltaContext
    private let sketches = Mutex(SketchCache())
    private let sketching = SingleFlight<Digest, LayerSketch?>()
    /// Bounds the memory of the layers that are being read.
    private let readers = AsyncSemaphore(2)
    private let choosing = SingleFlight<Key, [LayerName]>()
    /// A receiver that asks again gets the same bases, even if more layers have sketches by then.
    private let choices = Mutex(ExpiringCache<Key, [LayerName]>(limit: 256))

    init(_ context: DeltaContext) { self.context = context }

    /// Returns the stored layer that an offer names.
    func find(_ layer: BaseOffer.Layer) async -> Candidate? {
        let links = try? await context.store.newestReferences(
            prefix: "\(Repository.prefix)\(layer.repository)@sha256:\(layer.hex)", ofTypeOtherThan: "",
            limit: 2)
        guard let links, links.count == 1 else { return nil }
        return Candidate(
            name: LayerName(layer.repository, links[0].digest), rank: layer.isRelated ? .related : .other)
    }

    /// Starts to sketch a layer that a choice is going to need.
    func prepare(_ digest: Digest, isUrgent: Bool = true) {
        if sketching.count < 8 { sketching.start(digest) { await self.read(digest, isUrgent: isUrgent) } }
    }

    /// Returns the best bases first.
    func choose(for request: DeltaRequest, among candidates: [BaseCandidate]) async -> [LayerName] {
        let candidates = candidates.map { Candidate(name: $0.name, rank: $0.rank) }
        return await choose(for: request, among: candidates, queueLimit: .max, within: nil) ?? []
    }

    /// - Parameter queueLimit: with this many choices in progress, the likely bases are taken without a comparison.
    ///   If there are none, the choice is postponed.
    /// - Returns: nil if the choice is not made in time. It continues for the next call.
    func choose(
        for request: DeltaRequest, among candidates: [Candidate], queueLimit: Int, within timeout: Duration?
    )
        async -> [LayerName]?
    {
        let likely = candidates.filter { $0.rank == .likely }.map(\.name)
        guard likely.count < candidates.count else { return likely }
        let key = Key(
            target: request.target.digest, candidates: candidates, effort: request.effort,
            limit: request.format.baseLimit)
        if let known = choices.withLock({ $0.value(for: key, now: context.clock.now) }) { return known }
        guard choosing.count < queueLimit else {
            guard likely.isEmpty, let timeout else { return likely }
            try? await context.clock.sleep(for: timeout)
            return nil
        }
        return try? await choosing.value(for: key, within: timeout, clock: context.clock) { [self] in
            // Only a receiver waits with a timeout.
            let found = await compare(key, isUrgent: timeout != nil)
            // A diff also uses matches that are too short for a sketch.
            let bases = found.isEmpty ? Array(likely.prefix(1)) : found
            choices.withLock { $0.set(bases, for: key, until: context.clock.now + .seconds(3600)) }
            return bases
        }
    }

    private func compare(_ key: Key, isUrgent: Bool) async -> [LayerName] {
        if let first = key.candidates.first, first.rank == .likely {
            prepare(first.name.digest, isUrgent: isUrgent)
        }
        guard let targetSize = await context.size(of: key.target),
            let target = await sketch(of: key.target, isUrgent: isUrgent)
        else {
            return []
        }
        let cover = await cover(
            of: target, size: targetSize, effort: key.effort, by: key.candidates, isUrgent: isUrgent)
        return cover.choose(limit: key.limit).map { key.candidates[$0].name }
    }

    /// Compares a sketch with the candidates that are stored and worth reading.
    func cover(
        of target: LayerSketch, size: Int64, effort: DeltaEncoder.Effort, by candidates: [Candidate],
        isUrgent: Bool
    ) async -> BaseCover {
        var cover = BaseCover(of: target, size: size, effort: effort)
        for (number, candidate) in candidates.enumerated() where !Task.isCancelled {
            let digest = candidate.name.digest
            let isCached = sketches.withLock { $0.use(digest) != nil }
            guard let size = await context.size(of: digest),
                isCached || cover.isWorthReading(size: size, rank: candidate.rank),
                let sketch = await sketch(of: digest, isUrgent: isUrgent)
            else { continue }
            cover.add(number, sketch, size: size, rank: candidate.rank, wasRead: !isCached)
        }
        return cover
    }

    /// Returns a sketch for another node, or nil if the layer cannot be read.
    /// - Throws: if it is not ready in time. The work continues for the next call.
    func sketch(of digest: Digest, queueLimit: Int, within timeout: Duration) async throws -> LayerSketch? {
        if let known = sketches.withLock({ $0.use(digest) }) { return known }
        guard sketching.count < queueLimit else {
            try await context.clock.sleep(for: timeout)
            throw WholeLayerReason.busy
        }
        return try await sketching.value(for: digest, within: timeout, clock: context.clock) {
            await self.read(digest, isUrgent: true)
        }
    }

    private func sketch(of digest: Digest, isUrgent: Bool) async -> LayerSketch? {
        (try? await sketching.run(digest, within: nil) { await self.read(digest, isUrgent: isUrgent) })?.0
    }

    /// Returns nil if the layer is missing or cannot be decompressed.
    private func read(_ digest: Digest, isUrgent: Bool) async -> LayerSketch? {
        if let known = sketches.withLock({ $0.use(digest) }) { return known }
        do {
            return try await readers.withPermit {
                guard let layer = try await context.open(digest) else { return nil }
                context.store.postponeIndexing()
                let sketch = try await LayerSketch.of(layer, context.resources(isUrgent: isUrgent))
                sketches.withLock { $0.insert(sketch, for: digest) }
                return sketch
            }
        } catch {
            context.logger.debug("\(digest) cannot be compared with other layers: \(error)")
            return nil
        }
    }
}

/// The most recently used sketches.
private struct SketchCache {
    private var entries: [Digest: (sketch: LayerSketch, lastUse: Int)] = [:]
    private var (clock, freeBytes) = (0, 16 << 20)

    mutating func use(_ digest: Digest) -> LayerSketch? {
        clock += 1
        entries[digest]?.lastUse = clock
        return entries[digest]?.sketch
    }

    mutating func insert(_ sketch: LayerSketch, for digest: Digest) {
        let replaced = entries.updateValue((sketch, clock), forKey: digest)
        freeBytes += (replaced?.sketch.byteCount ?? 0) - sketch.byteCount
        guard freeBytes < 0 else { return }
        for (digest, entry) in entries.sorted(by: { $0.value.lastUse < $1.value.lastUse })
        where freeBytes < 1 << 20 {
            entries[digest] = nil
            freeBytes += entry.sketch.byteCount
        }
    }
}
