internal import ChunkStore
internal import CopyPlacement
internal import Gossip
internal import PeerExchange
internal import PullThrough
internal import Support

/// Counts this node's share of the survival figure in one pass over its names.
struct ShareCounter {
    private static let page = 500

    private let view: ZoneView
    private let rule: SurvivalRule
    /// The local neighbors' positions in `rule`.
    private let positions: [NodeID: Int]
    /// The local neighbors that count an item instead of this node if they have it too.
    private let ahead: Set<NodeID>
    private let heldBlobs: SurvivalSurvey.HeldBlobs
    /// The result of `heldBlobs`, once it is needed.
    private var held: Set<Digest>?
    private var share = SurvivalShare()
    /// The blobs that this node counts. A blob is at risk if any of its names is.
    private var blobs: [UInt64: (size: Int64, risk: SurvivalRule.Reason?)] = [:]

    /// - Throws: the store's error, or `CancellationError`.
    static func count(in view: ZoneView, heldBlobs: @escaping SurvivalSurvey.HeldBlobs) async throws
        -> SurvivalShare
    {
        var counter = ShareCounter(view, heldBlobs: heldBlobs)
        try await view.names.forEachPage(in: view.store, size: page) { try await counter.add($0) }
        for blob in counter.blobs.values {
            counter.share.amounts[blob.risk, default: .init()].bytes += blob.size
        }
        return counter.share
    }

    private init(_ view: ZoneView, heldBlobs: @escaping SurvivalSurvey.HeldBlobs) {
        (self.view, self.heldBlobs) = (view, heldBlobs)
        let (gossip, local) = (view.network.gossip, view.neighbors.filter { $0.locality == .local })
        let neighborCount = gossip.soleNeighbor == nil ? 2 : 1
        func member(_ roles: Roles, isEarlierRelease: Bool, room: CopyRoom?) -> SurvivalRule.Member {
            SurvivalRule.Member(
                isTrusted: StatementTrust.trusts(roles, isNeighbor: true, neighborCount: neighborCount),
                mayHavePrivate: roles.contains(.private), isEarlierRelease: isEarlierRelease, room: room)
        }
        rule = SurvivalRule(
            own: member(gossip.roles, isEarlierRelease: false, room: nil),
            neighbors: local.map {
                member(
                    $0.member.roles, isEarlierRelease: view.isEarlierRelease($0.member.node), room: $0.room)
            }, copies: view.rule.copies)
        positions = Dictionary(local.enumerated().map { ($1.member.node, $0) }) { first, _ in first }
        let tag = view.own.tag
        ahead = Set(local.filter { $0.profile.tag < tag }.map(\.member.node)).filter {
            !view.isEarlierRelease($0)
        }
    }

    private mutating func add(_ page: [Reference]) async throws {
        let served = page.filter { $0.verified != .unverified && view.names.kind(of: $0.name) != .own }
        let references = served.filter { !view.store.isUnusedLink($0) }
        let ofNames = await view.holders(of: references)
        let ofBlobs = await view.holders(ofBlobs: references.map(\.digest))
        for (index, reference) in references.enumerated() {
            let holders = ofNames[index].map(\.member.node)
            let isHosted = view.store.isHosted(reference.digest)
            let isUnverifiable =
                view.names.kind(of: reference.name) == .mutable || reference.verified == .pinnedAtFirstSight
            let item = SurvivalRule.Item(
                size: reference.size, isPrivate: reference.access == .private,
                needsTrust: isUnverifiable && !isHosted, isHosted: isHosted)
            var risk = rule.risk(to: item, alsoAt: holders.compactMap { positions[$0] })
            if risk == .copying, try await awaitsFirstPull(reference) { risk = .prefetched }
            if ahead.isDisjoint(with: holders) { share.amounts[risk, default: .init()].names += 1 }
            guard ahead.isDisjoint(with: ofBlobs[index].map(\.member.node)) else { continue }
            let key = view.item(of: reference.digest)
            blobs[key] = (reference.size, blobs[key]?.risk ?? risk)
        }
    }

    /// Returns whether only a rollout or `[keep]` has fetched the item, which is then not copied.
    private mutating func awaitsFirstPull(_ reference: Reference) async throws -> Bool {
        if held == nil { held = try await heldBlobs() }
        guard held?.contains(reference.digest) == true else { return false }
        return try await view.store.uses(of: [reference.name]).contains { $0?.wasRead == false }
    }
}
