import ChunkStore
import GoModule
import LayerDelta
import PullThrough
import Support

/// Finds the layers and module zips of this node and its zone that have chunks of a summarized blob.
final class ChunkBases: Sendable {
    struct Choice: Sendable {
        var bases: [BaseCandidate] = []
        /// The share of the blob that this node's own bases lack.
        var missing = 1.0
    }

    /// Bases that have a smaller share of the blob save less than the lists of chunks cost.
    private static let leastShare = 0.02
    /// Neighbors are asked if at least this share is missing.
    private static let borrowedShare = 0.2
    private static let neighborLimit = 8

    private let context: DeltaContext
    private let chooser: BaseChooser

    init(_ context: DeltaContext, chooser: BaseChooser) { (self.context, self.chooser) = (context, chooser) }

    /// Returns whether the zone may have chunks of a blob for which no base is known.
    func mayExist(for target: TargetLayer) -> Bool {
        guard !target.isSmall else { return false }
        let used = context.store.usedBytes - target.size / 10
        // Neighbors list their images, but not their modules.
        if target.name.zip != nil {
            return used > 0 || context.peers?.members.contains { $0.isNear && $0.isAlive } == true
        }
        // The other layers of a first pull are no reason to ask.
        return used > max(target.size, target.siblings.reduce(0) { $0 + min($1.size, DeltaHeader.sizeLimit) })
    }

    /// - Parameters:
    ///   - known: the candidates that names and manifests suggest.
    ///   - borrows: whether to ask the neighbors.
    func choose(
        for target: TargetLayer, _ summary: ChunkSummary, among known: [BaseCandidate], _ trust: BaseTrust,
        borrows: Bool
    ) async -> Choice {
        var choice = await own(for: target, summary, among: known, trust, isUrgent: context.isClientWaiting)
        guard borrows, choice.missing >= Self.borrowedShare else { return choice }
        var seen = Set(choice.bases.map(\.name.digest))
        for base in await ofNeighbors(for: target, summary, among: known, trust)
        where choice.bases.count < DeltaFormat.newest.baseLimit
            && trust.allows(base.name, isPublic: base.isPublic)
            && seen.insert(base.name.digest).inserted
        {
            // A stored copy would be used instead of the neighbor's, which may not have the visibility that it claims.
            if (try? await context.store.access(of: base.name.digest)) != .private {
                choice.bases.append(base)
            }
        }
        choice.bases = await context.affordable(choice.bases, for: target)
        return choice
    }

    /// Answers a neighbor.
    func similar(to target: TargetLayer, _ summary: ChunkSummary, includesPrivate: Bool) async
        -> [SimilarBlob]
    {
        var known: [BaseCandidate] = []
        if let zip = target.name.zip { known = await ZipBases.find(for: zip, in: context.store) }
        if let repository = target.name.repository {
            let images =
                await context.finder.images(of: repository) + context.finder.images(besides: repository)
            known = BaseFinder.candidates(
                for: target, among: images.map { ($0, nil) }, includesPrivate: includesPrivate)
        }
        let trust = BaseTrust(target: target.name, includesPrivate: includesPrivate)
        return await own(for: target, summary, among: known, trust, isUrgent: true).bases.prefix(
            SimilarBlob.limit
        )
        .map { SimilarBlob(name: $0.name, size: $0.size, isPublic: $0.isPublic) }
    }

    private func own(
        for target: TargetLayer, _ summary: ChunkSummary, among known: [BaseCandidate], _ trust: BaseTrust,
        isUrgent: Bool
    ) async -> Choice {
        let known = known.filter { $0.holder == nil && trust.allows($0.name, isPublic: $0.isPublic) }
        let effort = context.settings.withLock { $0.effort }
        let relatives = await ChunkRelatives.find(summary, for: target, in: context.store) { reference in
            guard reference.verified != .unverified, let name = ChunkRelatives.name(of: reference) else {
                return false
            }
            return trust.allows(name, isPublic: reference.access == .public)
        }
        var seen: Set<Digest> = []
        let candidates = (known + relatives).sorted { $0.rank < $1.rank }.filter {
            seen.insert($0.name.digest).inserted
        }
        let cover = await chooser.cover(
            of: summary.sketch, size: target.size, effort: effort,
            by: candidates.map { .init(name: $0.name, rank: $0.rank) }, isUrgent: isUrgent)
        guard cover.missing <= 1 - Self.leastShare else { return Choice() }
        let bases = cover.choose(limit: DeltaFormat.newest.baseLimit).map { candidates[$0] }
        return Choice(bases: await context.affordable(bases, for: target), missing: cover.missing)
    }

    private func ofNeighbors(
        for target: TargetLayer, _ summary: ChunkSummary, among known: [BaseCandidate], _ trust: BaseTrust
    ) async -> [BaseCandidate] {
        guard let peers = context.peers else { return [] }
        // The summary of private content is private too.
        let members = peers.members.filter {
            $0.isNear && $0.isAlive && ($0.isPrivate || !trust.includesPrivate)
        }
        let promising = known.compactMap(\.holder)
        let asked = members.map(\.name)
            .sorted { promising.firstIndex(of: $0) ?? .max < promising.firstIndex(of: $1) ?? .max }
            .prefix(Self.neighborLimit)
        let request = PeerDeltaMessage.similar(
            to: target.name, size: target.size, includesPrivate: trust.includesPrivate,
            summary: summary.encoded
        ).encoded
        // A neighbor reads its candidates first.
        let silence = Duration.seconds(2 + target.size / 5_000_000)
        return await withTaskGroup(of: [BaseCandidate].self) { tasks in
            for peer in asked {
                tasks.addTask {
                    switch try? await peers.callDelta(request, at: peer, silence: silence) {
                    case .ok(let bytes):
                        return ((try? [SimilarBlob](parsing: bytes)) ?? []).map {
                            BaseCandidate(name: $0.name, size: $0.size, isPublic: $0.isPublic, holder: peer)
                        }
                    case .unsupported: return known.filter { $0.holder == peer && $0.rank == .likely }
                    default: return []
                    }
                }
            }
            let replies = await tasks.reduce(into: [[BaseCandidate]]()) { $0.append($1) }
            // Every neighbor's best base comes before the others of any.
            let all = (0..<SimilarBlob.limit).flatMap { rank in
                replies.compactMap { $0.dropFirst(rank).first }
            }
            return Array(all.prefix(SimilarBlob.limit))
        }
    }
}
