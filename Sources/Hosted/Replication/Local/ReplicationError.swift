import HostedLog

/// The reason why a write cannot be acknowledged.
package enum ReplicationError: Error, Equatable, CustomStringConvertible {
    /// Reachable nodes could not store the content. `reasons` has one entry for each of them.
    case refused(stored: Int, wanted: Int, reasons: [String], isFull: Bool)
    /// Too few nodes are reachable, and the table has `require_replicas`.
    case tooFewNodes(reachable: Int, wanted: Int)
    /// Another node did not finish its own write in time.
    case busy(HostedGroup)
    /// The bucket did not take the write, for this reason.
    case bucket(String)

    /// Whether the cause is a lack of disk space.
    package var isFull: Bool { if case .refused(_, _, _, true) = self { true } else { false } }

    package var description: String {
        switch self {
        case .refused(let stored, let wanted, let reasons, let isFull):
            "only \(stored) of \(wanted) replicas could be stored (\(reasons.joined(separator: "; "))); "
                + (isFull ? "free disk space there, then push again" : "push again")
        case .tooFewNodes(let reachable, let wanted):
            "only \(reachable) of the \(wanted) nodes that must store this content are reachable, and `require_replicas` "
                + "is set; push again when `edgenode peers` shows the others as alive"
        case .bucket(let reason): "the bucket did not store the change: \(reason)"
        case .busy(let group): "another node is still writing to \(group); try again"
        }
    }
}
