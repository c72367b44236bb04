import Glibc
import HTTPFront
import Support
import Synchronization
import Upstream

/// Applies the request limit, and keeps the server from reusing a response for a client in other networks or after the
/// policy's generation has changed.
package final class ClientGateResponder: Responder {
    private struct Reuse: ResponseReuse {
        let inner: any ResponseReuse
        let labels: [String]
        let generation: PolicyGeneration?
        let gate: ClientGateResponder

        var isLasting: Bool { inner.isLasting }
        func count(uses: Int) { inner.count(uses: uses) }
        func delivery(to client: String) -> (any DeliveryObserver)? { inner.delivery(to: client) }

        func use(for client: String?) -> Bool {
            guard gate.source?.generation == generation else { return false }
            let known = gate.client(client)
            guard known.mayReuse, known.labels == labels, gate.delay(for: known) == nil else { return false }
            if inner.use(for: client) { return true }
            // The request now goes to `respond`, which counts it.
            known.full.subtract(gate.interval, ordering: .relaxed)
            return false
        }
    }

    private final class Client: Sendable {
        let labels: [String]
        /// False for a proxy, whose clients are not in its networks, and for a client that needs a login.
        let mayReuse: Bool
        /// When its allowance is full again, in nanoseconds of the monotonic clock.
        let full = Atomic<Int>(0)

        init(labels: [String], mayReuse: Bool) { (self.labels, self.mayReuse) = (labels, mayReuse) }
    }

    private static let second = 1_000_000_000
    /// A client may send ten seconds' worth of requests at once.
    private static let burst = 10 * second
    private static let clientLimit = 65_536

    private let inner: any Responder
    private let settings: AccessSettings
    private let networks: NamedNetworks
    private let proxies: [IPNetwork]
    private let source: (any PolicyGeneration.Source)?
    /// The nanoseconds that one request costs; 0 without a limit.
    private let interval: Int
    private let clients = Mutex<[String: Client]>([:])

    /// - Parameters:
    ///   - rate: requests per second for each address; 0 for no limit.
    ///   - source: nil unless the policy has requirements.
    package static func wrapping(
        _ inner: any Responder, settings: AccessSettings, proxies: [IPNetwork], rate: Int,
        source: (any PolicyGeneration.Source)?
    ) -> any Responder {
        NamedNetworks(settings).isEmpty && settings.anonymousNetworks == nil && rate == 0 && source == nil
            ? inner : ClientGateResponder(inner, settings, proxies, rate: rate, source)
    }

    private init(
        _ inner: any Responder, _ settings: AccessSettings, _ proxies: [IPNetwork], rate: Int,
        _ source: (any PolicyGeneration.Source)?
    ) {
        (self.settings, self.proxies) = (settings, proxies)
        (self.inner, networks, self.source, interval) = (
            inner, NamedNetworks(settings), source, rate > 0 ? Self.second / rate : 0
        )
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        inner.takesUpload(method, target)
    }

    package func respond(to request: Request) -> Answer {
        let client = client(request.client)
        if request.target != "/healthz", request.target != "/readyz", let delay = delay(for: client) {
            return .now(
                .text(
                    Status(429), "too many requests from this address; see access.request_rate",
                    headers: ["Retry-After": "\(delay / Self.second + 1)"]))
        }
        guard request.wantsReuse else { return inner.respond(to: request) }
        let (generation, answer) = (source?.generation, inner.respond(to: request))
        guard case .now(var response) = answer, let reuse = response.reuse else { return answer }
        response.reuse = Reuse(inner: reuse, labels: client.labels, generation: generation, gate: self)
        return .now(response)
    }

    private func client(_ address: String?) -> Client {
        clients.withLock { clients in
            if let known = clients[address ?? ""] { return known }
            if clients.count >= Self.clientLimit { clients.removeAll(keepingCapacity: true) }
            let client = Client(
                labels: networks.labels(of: address),
                mayReuse: settings.allowsAnonymous(from: address)
                    && !TrustedProxyResponder.isOnlyProxy(address, among: proxies))
            clients[address ?? ""] = client
            return client
        }
    }

    /// Counts a request, or returns the nanoseconds that the client must wait.
    private func delay(for client: Client) -> Int? {
        guard interval > 0 else { return nil }
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC_COARSE, &time)
        let now = time.tv_sec * Self.second + time.tv_nsec
        while true {
            let last = client.full.load(ordering: .relaxed)
            let full = max(last, now) + interval
            guard full - now <= Self.burst else { return full - now - Self.burst }
            if client.full.compareExchange(expected: last, desired: full, ordering: .relaxed).exchanged {
                return nil
            }
        }
    }
}
