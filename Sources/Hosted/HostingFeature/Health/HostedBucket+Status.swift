import Replication
import StatusReport
import Support

extension HostedBucket {
    package var checks: [NodeStatus.Check] {
        let queued = unsavedCount
        let state = remote.failure != nil ? "unavailable" : remote.isOpen ? "available" : "not reached yet"
        let notes = [
            state, role == .reader ? "read-only" : nil,
            queued.flatMap { $0 > 0 ? "\(pluralize($0, "name")) waiting to be saved" : nil },
            queued == nil ? "waiting for its log" : nil,
            remote.bucket.clockWarning == nil ? nil : "this machine's clock is wrong",
        ]
        return [
            NodeStatus.Check(
                name: Self.checkName, summary: notes.compactMap(\.self).joined(separator: "; "))
        ]
    }
}
