import FetchPlanning
import Gossip
import PeerExchange
import Support
import Synchronization
import Upstream

/// The link to one sender of deltas, shared by all layers that cross it. A server's rate comes from `SourceMeter`.
final class SenderLink: Sendable {
    private typealias Instant = ContinuousClock.Instant
    private typealias Verdict = (isSlow: Bool, at: Instant)

    private struct State {
        var layers = 0
        var layerBytes: Int64 = 0
        /// When the last layer ended.
        var lastIdle: Instant?
        /// Peers send plain bytes together, so the rate that a delta competes with is not that of one source.
        var holders = RateEstimate()
        var roundTrip = 0.0
        var probed: Verdict?
    }

    /// Counts a layer as in transfer until it is released.
    final class Use: Sendable {
        let link: SenderLink
        private let size: Int64

        init(_ link: SenderLink, size: Int64) {
            self.link = link
            self.size = size
            link.count(layers: 1, of: size)
        }

        deinit { link.count(layers: -1, of: size) }
    }

    /// Measures the plain bytes of one transfer from peers, until it is released.
    final class Stream: Sendable {
        private let link: SenderLink

        init(_ link: SenderLink) {
            self.link = link
            link.state.withLock { $0.holders.begin(roundTrip: .seconds($0.roundTrip), now: link.now) }
        }

        deinit { link.state.withLock { $0.holders.end(now: link.now) } }

        func record(_ count: Int) {
            link.state.withLock { $0.holders.received(Int64(count), now: link.now) }
        }
    }

    /// Fewer bytes than this are rebuilt in about half a second, so they are not worth a probe.
    private static let smallestPaced: Int64 = 3 << 20
    /// Below this many bytes, a probe can be as large as the delta, so it is avoided where possible.
    private static let smallestAlwaysProbed: Int64 = 12 << 20

    private let server: SourceID
    private let created: Instant
    private let state = Mutex(State())
    private let probing = AsyncSemaphore(1)

    let meter: SourceMeter
    let clock: any MonotonicClock
    /// Whether the sender is a parent in the cluster.
    let isTunnel: Bool

    init(to sender: String, meter: SourceMeter, clock: any MonotonicClock) {
        server = .server(sender)
        self.meter = meter
        self.clock = clock
        created = clock.now
        isTunnel = sender.hasPrefix(UpstreamOrigin.cluster.authority)
    }

    /// Below this rate in bytes per second, a probe is enough to choose the delta.
    var slowRate: Double { isTunnel ? Pacer.deltaRate : Pacer.slowRate }
    var layers: Int { state.withLock { max(1, $0.layers) } }
    /// In seconds.
    var roundTrip: Double { state.withLock { $0.roundTrip } }

    private var now: GossipTime { GossipTime() + (clock.now - created) }

    /// The latest steady rate of plain bytes and deltas together.
    private var steady: (rate: Double, at: Instant)? {
        let fromPeers = state.withLock { $0.holders.steady }
            .map { (rate: $0.rate, at: created + ($0.at - GossipTime())) }
        return [fromPeers, meter.steadyRate(of: server)].compactMap(\.self).max { $0.at < $1.at }
    }

    /// The result of the latest probe or measurement.
    private var verdict: Verdict? {
        let measured = steady.map { (isSlow: $0.rate < Pacer.deltaRate, at: $0.at) }
        return [state.withLock { $0.probed }, measured].compactMap(\.self).max { $0.at < $1.at }
    }

    /// Records bytes of a delta. They measure the link only while plain bytes keep it in use.
    func record(_ count: Int) {
        meter.noteBytes(count, from: server)
        state.withLock { $0.holders.received(Int64(count), now: now) }
    }

    /// Returns the latest rate in bytes per second, unless it is older than `start`.
    func rate(since start: ContinuousClock.Instant) -> Double? {
        steady.flatMap { $0.at >= start ? $0.rate : nil }
    }

    /// Returns how long a client can wait without missing its time limit, as far as the link is known.
    func allowance(for size: Int64, isSlow: Bool = false) -> Duration {
        let isSlow = isSlow || verdict?.isSlow == true
        return .seconds(0.35 + (isSlow ? 0.1 * Double(size) / slowRate : 0))
    }

    /// Returns whether the layers in transfer may arrive noticeably sooner without deltas.
    /// - Parameter knownRate: what the ranking of sources knows about the link, in bytes per second.
    func needsPacing(
        knownRate: Double? = nil,
        isNearby: () async throws -> Bool,
        probe: () async throws -> (result: ProbeResult, roundTrip: Double)
    ) async throws -> Bool {
        guard state.withLock({ $0.layerBytes >= Self.smallestPaced }) else { return false }
        return try await probing.withPermit {
            let verdict = verdict
            if let verdict, isCurrent(verdict) { return !verdict.isSlow }
            let wasSlow = knownRate ?? .infinity < Pacer.deltaRate || verdict?.isSlow == true
            if state.withLock({ $0.layerBytes < Self.smallestAlwaysProbed }) {
                if wasSlow { return false }
                if try await isNearby() { return false }
            }
            var (result, roundTrip) = try await probe()
            // A busy node makes a short round trip look long. Plain bytes on a slow link cost far more than a probe.
            for _ in 0..<2 where result == .inconclusive && !wasSlow && roundTrip < 0.1 {
                (result, roundTrip) = try await probe()
            }
            let isSlow = result == .slow || result == .inconclusive && wasSlow
            state.withLock { state in
                state.roundTrip = roundTrip
                state.probed = (isSlow, clock.now)
            }
            return !isSlow
        }
    }

    /// The layers of one pull share a verdict. An older one counts only where a probe cannot decide.
    private func isCurrent(_ verdict: Verdict) -> Bool {
        if verdict.isSlow { return clock.now < verdict.at + .seconds(10) }
        // Plain bytes on a link that has become slow would cost much more than another probe.
        return clock.now < verdict.at + .seconds(1) && state.withLock { $0.lastIdle ?? created } < verdict.at
    }

    private func count(layers: Int, of size: Int64) {
        state.withLock { state in
            state.layers += layers
            state.layerBytes += Int64(layers) * size
            if state.layers == 0 { state.lastIdle = clock.now }
        }
    }
}

extension MonotonicClock {
    func seconds(since start: ContinuousClock.Instant) -> Double { (now - start) / .seconds(1) }
}
