import AsyncHTTPClient
import Glibc
import NIOCore
import NIOPosix
import Support
import Synchronization

/// The clients for all outbound proxies. When a proxy rejects the node's credentials, their file is reloaded.
final class OutboundProxies: Sendable {
    private struct State {
        var ways: [ProxiedClient]
        /// The clients with the previous credentials, kept so that their transfers can finish.
        var previous: [ProxiedClient] = []
        /// The proxies that have accepted no connection, and until when they are assumed to stay away.
        var absentUntil: [UpstreamOrigin: ContinuousClock.Instant] = [:]
        /// When `checkPresence` has last reached each proxy.
        var lastSeen: [UpstreamOrigin: ContinuousClock.Instant] = [:]
    }

    private static let absenceLifetime = Duration.seconds(30)
    private static let presenceLifetime = Duration.seconds(10)

    private let proxies: Reloadable<[OutboundProxy]>
    private let make: @Sendable ([OutboundProxy]) throws(UpstreamClientError) -> [ProxiedClient]
    private let state: Mutex<State>
    private let presenceChecks = SingleFlight<UpstreamOrigin, Void>()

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

    /// Whether a request for `upstream` may go around the proxy, because that has accepted no connection recently.
    func isBypassed(_ way: ProxiedClient, for upstream: UpstreamOrigin) -> Bool {
        guard way.proxy.directFallback.includes(upstream) else { return false }
        return state.withLock { $0.absentUntil[way.proxy.origin] }.map { $0 > .now } ?? false
    }

    /// Finds out whether a proxy that `upstream` may go around accepts connections, sooner than a request would.
    func checkPresence(
        of way: ProxiedClient, for upstream: UpstreamOrigin, within timeout: Duration,
        group: any EventLoopGroup
    ) async {
        let proxy = way.proxy.origin
        let isSeen = state.withLock { $0.lastSeen[proxy] }.map { .now - $0 < Self.presenceLifetime } ?? false
        guard way.proxy.directFallback.includes(upstream), !isSeen, !isBypassed(way, for: upstream) else {
            return
        }
        _ = try? await presenceChecks.run(proxy) {
            do {
                let bootstrap = ClientBootstrap(group: group).connectTimeout(TimeAmount(timeout))
                try await bootstrap.connect(host: proxy.host, port: proxy.port).get().close(promise: nil)
                self.state.withLock { $0.lastSeen[proxy] = .now }
            } catch {
                self.note(error, of: way)
            }
        }
    }

    /// Notes a failure on the way through a proxy. A proxy that answers with a refusal is not absent.
    func note(_ error: any Error, of way: ProxiedClient) {
        var isAbsent = error is NIOConnectionError || error as? HTTPClientError == .connectTimeout
        if case .connectTimeout? = error as? ChannelError { isAbsent = true }
        if let code = (error as? IOError)?.errnoCode {
            isAbsent = [ENETUNREACH, EHOSTUNREACH, ECONNREFUSED].contains(code)
        }
        guard isAbsent else { return }
        state.withLock { $0.absentUntil[way.proxy.origin] = .now + Self.absenceLifetime }
    }

    /// Makes the next request try its proxy again, as after the machine has returned to the company's network.
    func forgetAbsences() { state.withLock { $0.absentUntil = [:] } }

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
