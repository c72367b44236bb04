/// What the events of a watch show about one DaemonSet.
enum DaemonSetState: Sendable {
    /// Also the state before the first event.
    case present
    /// Deleted without its pods, as by `kubectl delete --cascade=orphan`.
    case orphaned
    case deleted

    struct Event: Decodable {
        struct Object: Decodable { var metadata: Metadata }
        struct Metadata: Decodable {
            var deletionTimestamp: String?
            var finalizers: [String]?
        }

        var type: String
        var object: Object
    }

    func applying(_ event: Event) -> DaemonSetState {
        let metadata = event.object.metadata
        guard event.type == "DELETED" || metadata.deletionTimestamp != nil else { return .present }
        // The last events of an orphaning deletion may no longer have its finalizer.
        return self == .orphaned || metadata.finalizers?.contains("orphan") == true ? .orphaned : .deleted
    }
}
