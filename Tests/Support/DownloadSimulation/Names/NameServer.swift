import Support
import Synchronization
import Upstream

/// The upstream of a `NameScenario` and the link to it, as one process of the node sees them. It has the default
/// timeouts of `HTTPUpstreamClient`.
final class NameServer: UpstreamTransport {
    static let origin = UpstreamOrigin(scheme: .https, host: "upstream.test")
    private static let connectTimeout = 5.0
    private static let idleTimeout = 60.0
    private static let deadConnectionTimeout = 7.0

    let lastProbe = Mutex(0.0)
    /// The longest time that a connection has taken, with its retransmissions.
    let longestConnection = Mutex(0.0)
    private let scenario: NameScenario
    private let clock: NodeClock
    private let measuresRoundTrips: Bool
    /// When each idle connection was last used.
    private let idle = Mutex<[Double]>([])

    init(_ scenario: NameScenario, clock: NodeClock, measuresRoundTrips: Bool) {
        self.scenario = scenario
        self.clock = clock
        self.measuresRoundTrips = measuresRoundTrips
    }

    private var now: Double { clock.time.seconds }
    private var condition: NameScenario.Condition { scenario.phase(at: now).condition }

    func directAddress(of origin: UpstreamOrigin) async -> NetworkAddress? {
        guard measuresRoundTrips, scenario.lookupTrips == 0 || condition != .blackHole else { return nil }
        try? await sleep(scenario.lookupTrips * scenario.roundTrip)
        return NetworkAddress("192.0.2.1")
    }

    func answersHandshake(at address: NetworkAddress, port: Int) async -> Bool {
        let isOpen = condition != .blackHole && condition != .closedPort
        try? await sleep(scenario.roundTrip)
        return isOpen
    }

    func get(_ request: UpstreamRequest) async throws(UpstreamFailure) -> UpstreamResponse {
        let name = Self.origin.authority
        let timeout = request.isProbe ? 10.0 : 60.0
        let deadline = now + timeout
        if request.isProbe { lastProbe.withLock { $0 = now } }
        request.connection?.begin(timeout: .seconds(Self.connectTimeout))
        if !takeIdleConnection() { try await connect(request) }
        let condition = condition
        if condition == .blackHole {
            try await sleep(Self.deadConnectionTimeout)
            idle.withLock { $0 = [] }
            throw .unreachable(upstream: name, reason: "the connection timed out")
        }
        let version = scenario.version(at: now + scenario.roundTrip / 2)
        try await sleep(scenario.roundTrip)
        request.connection?.accept()
        var delay = 0.0
        var status = 200
        switch condition {
        case .healthy(let seconds) where request.url.path == "/name": delay = seconds
        case .busy(let seconds): delay = seconds
        case .hanging: delay = .infinity
        case .stuck where !request.isProbe: delay = .infinity
        case .closedPort: throw .unreachable(upstream: name, reason: "connection refused")
        case .badGateway: status = 502
        case .refusing: status = 401
        case .quotaUsedUp where request.url.path == "/content": status = 429
        default: break
        }
        let isInTime = now + delay < deadline
        try await sleep(min(delay, deadline - now))
        guard isInTime else {
            throw .timeout(upstream: name, phase: .waiting, after: .seconds(timeout))
        }
        idle.withLock { $0.append(now) }
        guard status == 200 else { throw .refused(UpstreamErrorResponse(upstream: name, status: status)) }
        return UpstreamResponse(metadata: UpstreamMetadata(), body: MemoryBody(Array("\(version)".utf8)))
    }

    private func takeIdleConnection() -> Bool {
        idle.withLock { idle in
            idle.removeAll { now - $0 >= Self.idleTimeout || condition == .closedPort }
            return idle.popLast() != nil
        }
    }

    /// The kernel repeats a lost SYN after one and after three seconds.
    private func connect(_ request: UpstreamRequest) async throws(UpstreamFailure) {
        let name = Self.origin.authority
        let start = now
        let passed = [0.0, 1, 3].first { scenario.phase(at: start + $0).condition != .blackHole }
        guard let passed, passed + scenario.connectTime <= Self.connectTimeout else {
            try await sleep(Self.connectTimeout)
            throw .timeout(upstream: name, phase: .connecting, after: .seconds(Self.connectTimeout))
        }
        guard scenario.phase(at: start + passed).condition != .closedPort else {
            try await sleep(passed + (scenario.lookupTrips + 1) * scenario.roundTrip)
            throw .unreachable(upstream: name, reason: "connection refused")
        }
        try await sleep(passed + scenario.connectTime)
        longestConnection.withLock { $0 = max($0, now - start) }
        request.connection?.accept(isNew: true)
    }

    private func sleep(_ seconds: Double) async throws(UpstreamFailure) {
        do { try await clock.sleep(seconds: seconds) } catch { throw .cancelled }
    }
}
