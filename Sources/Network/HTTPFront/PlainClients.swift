import NIOCore
import Synchronization

/// The clients that use plain HTTP on a server that offers HTTPS.
public final class PlainClients: Sendable {
    public struct Client: Sendable {
        public var open = 0
        public var lastSeen = ContinuousClock.now
    }

    private static let limit = 1024
    private let clients = Mutex<[String: Client]>([:])

    /// By address.
    public var all: [String: Client] { clients.withLock { $0 } }

    /// - Parameter change: 1 for a new connection, -1 for one that has closed.
    func count(_ change: Int, of address: SocketAddress?) {
        guard let text = address?.ipAddress?.replacing("::ffff:", with: ""), text != "127.0.0.1",
            text != "::1"
        else { return }
        clients.withLock { clients in
            if clients.count >= Self.limit, clients[text] == nil {
                guard let oldest = clients.min(by: { $0.value.lastSeen < $1.value.lastSeen }) else { return }
                clients[oldest.key] = nil
            }
            clients[text] = Client(open: max(0, (clients[text]?.open ?? 0) + change))
        }
    }
}
