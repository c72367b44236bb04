import Bandwidth
import HostedLog
import Support
import Synchronization

/// Restores the replicas that are missing. Each node decides for itself which blobs it fetches.
extension Replicator {
    /// How long a layer must be under-replicated before the first node fetches it; a push may still be placing it.
    private static let repairDelay = Duration.seconds(2)
    /// How much longer each further node waits.
    private static let repairTurn = Duration.seconds(8)

    /// Returns the blobs that need attention, and since when.
    func takeCensus() -> (counts: [ReplicaCensus.Count], since: [Digest: ContinuousClock.Instant]) {
        let peers = hosted.tables.scope.isEmpty ? [] : peers()
        return census.withLock { census in
            let counts = hosted.memory.withLock { census.count(&$0, peers: peers, now: .now) }
            return (counts, census.suspects)
        }
    }

    /// Fetches this node's share of the missing replicas, at low priority.
    /// - Parameters:
    ///   - layers: whether to fetch layers, or manifests and modules. A large layer must not delay those.
    ///   - waits: whether to leave time for pushes in progress.
    /// - Returns: false if a fetch failed.
    @discardableResult
    package func repair(layers: Bool, waits: Bool = true) async -> Bool {
        let (now, own) = (ContinuousClock.now, ownName)
        let (counts, since) = takeCensus()
        var wanted: [HostedGroup: [HostedBlob]] = [:]
        for count in counts
        where !count.isStoredHere && count.reachable > 0 && count.isWantedEverywhere != layers {
            if layers {
                let needed = count.wanted - count.reachable - (waits ? count.recentlyReachable : 0)
                guard needed > 0 else { continue }
                let turn = ReplicaPlacement.repairTurn(
                    of: own, among: count.candidates, for: count.blob.digest, needed: needed)
                let delay = Self.repairTurn * turn + (waits ? Self.repairDelay : .zero)
                guard now - (since[count.blob.digest] ?? now) >= delay || delay == .zero else { continue }
            }
            wanted[count.group, default: []].append(count.blob)
        }
        var isComplete = true
        for (group, blobs) in wanted.sorted(by: { $0.key.description < $1.key.description }) {
            for part in blobs.batches(of: layers ? 8 : 256) where !Task.isCancelled {
                let batch = hosted.read { state in part.filter { state.uses.contains($0.digest, in: group) } }
                let reply = await Flow.$isPrefetch.withValue(true) {
                    await fetch(batch, of: group, preferring: nil)
                }
                await hosted.refresh(batch.map(\.digest))
                guard reply != .stored else { continue }
                logger.debug("failed to repair replicas of \(group); will retry: \(reply)")
                isComplete = false
                if reply == .full { break }
            }
        }
        return isComplete
    }

    /// The position up to which all peers that may replicate anything have read this node's log.
    var readByAll: UInt64 {
        // A bucket keeps every record, so a forgotten deletion would be undone.
        guard !hasFormerPeers, bucket == nil else { return 0 }
        guard !hosted.tables.scope.isEmpty else { return hosted.read { $0.cursors.isEmpty } ? .max : 0 }
        return isReady
            ? peers().filter { $0.scope?.scope.isEmpty != true }.map(\.readPosition).min() ?? .max : 0
    }
}
