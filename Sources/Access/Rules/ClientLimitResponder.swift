import HTTPFront
import NIOCore
import Support
import Synchronization

/// Applies what depends on the client's address also to responses that the server reuses: the request limit, and rules
/// for networks.
package final class ClientLimitResponder: Responder {
    /// A cached response is valid only for clients in the same networks that are within their limit.
    private struct Reuse: ResponseReuse {
        let inner: any ResponseReuse
        let labels: [String]
        let limits: ClientLimitResponder

        var isLasting: Bool { inner.isLasting }
        func count(uses: Int) { inner.count(uses: uses) }

        func use(for client: String?) -> Bool {
            limits.labels(of: client) == labels && limits.delay(for: client) == nil && inner.use(for: client)
        }
    }

    /// A client may send this many seconds' worth of requests at once.
    private static let burst = Duration.seconds(10)
    private static let clientLimit = 65_536

    private let inner: any Responder
    private let networks: NamedNetworks
    private let interval: Duration?
    /// When each client's allowance is full again.
    private let clients = Mutex<[String: ContinuousClock.Instant]>([:])
    private let lastLabels = Mutex<(client: String?, labels: [String])>((nil, []))

    /// - Parameter rate: requests per second for each address; 0 for no limit.
    package static func wrapping(_ inner: any Responder, settings: AccessSettings, rate: Int) -> any Responder
    {
        let networks = NamedNetworks(settings)
        return networks.isEmpty && rate == 0 ? inner : ClientLimitResponder(inner, networks, rate: rate)
    }

    private init(_ inner: any Responder, _ networks: NamedNetworks, rate: Int) {
        (self.inner, self.networks, interval) = (inner, networks, rate > 0 ? .seconds(1) / rate : nil)
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        inner.takesUpload(method, target)
    }

    package func respond(to request: Request) -> Answer {
        if request.target != "/healthz", request.target != "/readyz", let delay = delay(for: request.client) {
            let seconds = delay.components.seconds + 1
            return .now(
                .text(
                    Status(429), "too many requests from this address; see access.request_rate",
                    headers: ["Retry-After": "\(seconds)"]))
        }
        let answer = inner.respond(to: request)
        guard case .now(var response) = answer, let reuse = response.reuse else { return answer }
        response.reuse = Reuse(inner: reuse, labels: labels(of: request.client), limits: self)
        return .now(response)
    }

    private func labels(of client: String?) -> [String] {
        guard !networks.isEmpty else { return [] }
        return lastLabels.withLock { last in
            if last.client != client { last = (client, networks.labels(of: client)) }
            return last.labels
        }
    }

    /// Counts a request, or returns how long the client must wait.
    private func delay(for client: String?) -> Duration? {
        guard let interval, let client else { return nil }
        let now = ContinuousClock.now
        return clients.withLock { clients in
            let full = max(clients[client] ?? now, now) + interval
            guard full - now <= Self.burst else { return full - now - Self.burst }
            if clients.count >= Self.clientLimit { clients.removeAll(keepingCapacity: true) }
            clients[client] = full
            return nil
        }
    }
}
