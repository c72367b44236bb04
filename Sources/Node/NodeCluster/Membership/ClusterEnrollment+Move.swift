import Gossip
import NodeEnvironment
import Support

/// Prepares a member's move to another cluster, which `ClusterDirectory.finishMove` completes.
extension ClusterEnrollment {
    /// The enrollment in the cluster to which this node moves.
    package var next: ClusterEnrollment {
        var enrollment = ClusterEnrollment(folder: folder.next, key: key)
        enrollment.now = now
        return enrollment
    }

    /// Creates a cluster with this node as its first member.
    package func prepareMove(zone: Zone, roles: Roles, store: StoreHandover) throws(CommandFailure)
        -> ClusterID
    {
        try folder.discardMove()
        let token = try next.createKeys(zone: zone, roles: roles)
        try prepare(with: token, store: store)
        return ClusterID(root: token.root)
    }

    package func prepareMove(with token: ClusterToken, store: StoreHandover) throws(CommandFailure) {
        try token.checkDeadline(now: now())
        try folder.discardMove()
        try folder.next.create()
        try prepare(with: token, store: store)
    }

    /// The membership is written last, so the node never enters the cluster without its private content.
    private func prepare(with token: ClusterToken, store: StoreHandover) throws(CommandFailure) {
        do throws(CommandFailure) {
            try store.keepOwner(inCluster: "\(ClusterID(root: token.root))")
            try next.accept(token)
        } catch {
            try? folder.discardMove()
            throw error
        }
    }
}
