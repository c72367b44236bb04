import AsyncHTTPClient
import NIOCore
import Synchronization

/// The clients for all outbound proxies. When a proxy rejects the node's credentials, their file is reloaded.
final class OutboundProxies: Sendable {
    private struct State {
        var ways: [ProxiedClient]
        /// The clients with the previous credentials, kept so that their transfers can finish.
        var previous: [ProxiedClient] = []
    }

    private let proxies: Reloadable<[OutboundProxy]>
    private let make: @Sendable ([OutboundProxy]) throws(UpstreamClientError) -> [ProxiedClient]
    private let state: Mutex<State>

    /// - Parameters:
    ///   - read: Reloads the proxies and their credentials. Returns nil if that fails.
    ///   - make: Creates a client for each proxy.
    /// - Throws: Any error from `make`.
    init(
        _ proxies: [OutboundProxy], read: @escaping @Sendable () async -> [OutboundProxy]?,
        make: @escaping @Sendable ([OutboundProxy]) throws(UpstreamClientError) -> [ProxiedClient]
    ) throws(UpstreamClientError) {
        self.proxies = Reloadable(proxies, read: read)
        self.make = make
        state = Mutex(State(ways: try make(proxies)))
    }

    /// Returns the client for `origin`, or nil if no proxy applies to it.
    func proxyClient(to origin: UpstreamOrigin) -> ProxiedClient? {
        state.withLock { $0.ways.first { $0.proxy.serves(origin) } }
    }

    /// Reloads the credentials and returns the client for `origin`. Returns nil if the rejected credentials
    /// are unchanged.
    func proxyClient(to origin: UpstreamOrigin, after refused: ProxiedClient) async -> ProxiedClient? {
        let known = proxies.current
        let now = await proxies.renewed(known) ?? known
        var retired: [ProxiedClient] = []
        let found: ProxiedClient? = state.withLock { state in
            if state.ways.map(\.proxy) != now, let ways = try? make(now) {
                (retired, state.previous, state.ways) = (state.previous, state.ways, ways)
            }
            return state.ways.first { $0.proxy.serves(origin) }
        }
        for way in retired { try? await way.shutdown() }
        return found?.proxy == refused.proxy ? nil : found
    }

    func shutdown() async throws {
        let all = state.withLock { $0.ways + $0.previous }
        for way in all { try await way.shutdown() }
    }
}
