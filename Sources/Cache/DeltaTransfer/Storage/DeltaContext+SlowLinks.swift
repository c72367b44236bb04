import ChunkStore
import PeerExchange
import PullThrough
import Support
import Synchronization

/// Tells the store whether its chunk index has a use for transfers (Sources/Cache/deltas.md).
extension DeltaContext {
    /// Whether the settings or the members show that the zone has a slow link to another node.
    var hasSlowLink: Bool {
        let settings = settings.withLock { $0 }
        guard settings.isEnabled else { return false }
        return settings.hasParent || settings.isEnrolled || peers?.members.contains { !$0.isNear } == true
    }

    /// Records a request that shows a slow link.
    func noteSlowLink() {
        if settings.withLock({ $0.isEnabled }) { store.noteSlowLink() }
    }

    /// Tells each neighbor once a day that this node has a parent, until the task is canceled. A neighbor can lend
    /// chunks only from blobs that it finds.
    func announceParent() async {
        guard let peers else { return }
        var told = ExpiringCache<PeerName, Void>(limit: 1024)
        await PeriodicTask.run(after: .seconds(10), clock: clock) {
            guard settings.withLock({ $0.isEnabled && $0.hasParent && !$0.isEnrolled }) else {
                return .seconds(60)
            }
            for member in peers.members where member.isNear && member.isAlive {
                guard told.value(for: member.name, now: clock.now) == nil else { continue }
                let reply = try? await peers.callDelta(
                    PeerDeltaMessage.slowLink.encoded, at: member.name, silence: .seconds(5))
                if reply != nil { told.set((), for: member.name, until: clock.now + .seconds(86400)) }
            }
            return .seconds(60)
        }
    }
}
