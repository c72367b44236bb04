import FetchPlanning
import Gossip
import NIOCore
import Support
import Synchronization
import Upstream

/// The measurements of the link to one sender, shared by all layers that cross it.
final class SenderLink: Sendable {
    private struct State {
        var layers = 0
        var layerBytes: Int64 = 0
        var estimate = RateEstimate()
        var roundTrip = 0.0
        var verdict: (isSlow: Bool, until: ContinuousClock.Instant)?

        /// The layers of one pull share a verdict. An expired one counts only where a probe cannot decide.
        mutating func remember(isSlow: Bool, now: ContinuousClock.Instant) {
            verdict = (isSlow, now + .seconds(isSlow ? 10 : 1))
        }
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

    /// Measures one response. It must be released when the response ends.
    final class Stream: Sendable {
        private let link: SenderLink

        init(_ link: SenderLink) {
            self.link = link
            link.state.withLock { $0.estimate.begin(roundTrip: .seconds($0.roundTrip), now: link.now) }
        }

        deinit { link.state.withLock { $0.estimate.end(now: link.now) } }

        func record(_ count: Int) { link.record(count) }
    }

    /// Fewer bytes than this are rebuilt in about half a second, so they are not worth a probe.
    private static let smallestPaced: Int64 = 3 << 20
    /// Below this many bytes, a probe can be as large as the delta, so it is avoided where possible.
    private static let smallestAlwaysProbed: Int64 = 12 << 20

    private let created: ContinuousClock.Instant
    private let state = Mutex(State())
    private let probing = AsyncSemaphore(1)

    let clock: any MonotonicClock
    /// Whether the sender is a parent in the cluster.
    let isTunnel: Bool

    init(to sender: String, clock: any MonotonicClock) {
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

    /// Records received bytes. They measure the link only while a `Stream` keeps it in use.
    func record(_ count: Int) {
        state.withLock { state in
            let now = now
            state.estimate.received(Int64(count), now: now)
            guard let (rate, time) = state.estimate.steady, time == now else { return }
            state.remember(isSlow: rate < Pacer.deltaRate, now: clock.now)
        }
    }

    /// Returns the latest rate in bytes per second, unless it is older than `start`.
    func rate(since start: ContinuousClock.Instant) -> Double? {
        state.withLock {
            $0.estimate.steady.flatMap { $0.at >= GossipTime() + (start - created) ? $0.rate : nil }
        }
    }

    /// Returns how long a client can wait without missing its time limit, as far as the link is known.
    func allowance(for size: Int64, isSlow: Bool = false) -> Duration {
        let isSlow = isSlow || state.withLock { $0.verdict?.isSlow == true }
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
            if let known = state.withLock({ $0.verdict }), clock.now < known.until { return !known.isSlow }
            let wasSlow =
                knownRate ?? .infinity < Pacer.deltaRate || state.withLock { $0.verdict?.isSlow == true }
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
                state.remember(isSlow: isSlow, now: clock.now)
            }
            return !isSlow
        }
    }

    private func count(layers: Int, of size: Int64) {
        state.withLock { state in
            state.layers += layers
            state.layerBytes += Int64(layers) * size
            // Plain bytes on a link that has become slow would cost much more than another probe.
            if state.layers == 0, state.verdict?.isSlow == false { state.verdict = nil }
        }
    }
}

/// A plain layer whose arrival measures the link.
final class MeasuredBody: UpstreamBody {
    private let body: any UpstreamBody
    private let stream: Mutex<SenderLink.Stream?>

    init(_ body: any UpstreamBody, over link: SenderLink) {
        self.body = body
        stream = Mutex(SenderLink.Stream(link))
    }

    func next() async throws(UpstreamFailure) -> ByteBuffer? {
        let bytes = try await body.next()
        stream.withLock { if let bytes { $0?.record(bytes.readableBytes) } else { $0 = nil } }
        return bytes
    }

    func cancel() {
        stream.withLock { $0 = nil }
        body.cancel()
    }
}

extension MonotonicClock {
    func seconds(since start: ContinuousClock.Instant) -> Double { (now - start) / .seconds(1) }
}
