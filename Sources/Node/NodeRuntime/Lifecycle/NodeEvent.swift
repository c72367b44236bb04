import HTTPFront
import Synchronization

/// A change of the node that its parts may follow.
package enum NodeEvent: Sendable {
    /// These components serve from now on, after a reload or with newly learned names.
    case serving(ServingComponents)
    /// The node has begun to accept its clients' connections.
    case listening(HTTPServer)
    /// The responders or the certificate of the clients' listener have been replaced.
    case listenerChanged
    /// The address for client nodes, or the site node that this client node uses, has changed.
    case contactChanged
    /// A parent's certificate could not be verified.
    case parentUnverified
}

/// Delivers events to the node's parts. Components that exist before the parts can hold it.
package final class NodeEvents: Sendable {
    private let parts = Mutex<[any NodePart]>([])

    func deliver(to parts: [any NodePart]) { self.parts.withLock { $0 = parts } }

    package func send(_ event: NodeEvent) {
        for part in parts.withLock({ $0 }) { part.handle(event) }
    }
}
