/// What readers, peers and the driver may know about a download.
extension PullPlan {
    /// Whether the bytes currently come from peers rather than from a server.
    var isFromPeers: Bool { if case .peers = offer { true } else { false } }

    /// Whether the body is being fetched from outside the zone, or is about to be. Peers may rely on this.
    package var isFed: Bool { isFromPeers ? lease != .none : !busyHolders.isBusy }

    /// The end of the bytes that are known to belong to the same body; nil if all received bytes do. Without
    /// a digest, the bytes ahead of a source's position may differ: they came from peers or from an earlier
    /// version at a source.
    package var sureEnd: Int64? {
        let isOne = body.isDigestNamed || isFromPeers || demand.isLazy
        return isOne || !progress.hasPeerBytes && demand.asked == 0 ? nil : progress.offset
    }

    /// Whether another attempt may avoid a mismatch, because the bytes had several origins or could have another.
    package var mayAvoidMismatch: Bool {
        progress.hasPeerBytes || progress.hasRemains || progress.isContinued
            || body.isDigestNamed && body.fallsBack.count > 1
    }

    /// The plan for the separate request of a range; nil if a range cannot be fetched safely.
    package var rangeSources: SourcePlan? { sources.forPart() }

    /// Returns whether the main transfer is paused well before `offset`.
    func isLazy(beyond offset: Int64) -> Bool {
        demand.isLazy && offset > progress.offset + TransferPolicy.nearby
    }

    /// Returns whether this node would follow a site that has begun to fetch later, and must first catch up with it.
    func mayChangeSource(having count: Int64) -> Bool {
        guard peers.followsLeft > 0, !progress.isRelayed else { return false }
        // Without a digest, other bytes cannot continue those of a source.
        guard body.isDigestNamed else { return count == 0 && (progress.begun == nil || isFromPeers) }
        return count <= (progress.total ?? .max) / 4
    }
}
