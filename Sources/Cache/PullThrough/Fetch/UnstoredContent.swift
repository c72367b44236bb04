import ChunkStore
import PeerExchange
import Support
import Synchronization

/// Holds content that the store cannot take in memory until a neighbor has fetched it, so that the zone does
/// not fetch it a second time (Sources/Cache/copies.md).
package final class UnstoredContent: Sendable {
    /// The zone's side of the handover.
    package protocol Recipient: Sendable {
        /// Whether a neighbor has room for the content.
        func accepts(_ name: ReferenceName, size: Int64) -> Bool
        /// Has a neighbor fetch the content from this node, and returns when it has done so or none will.
        /// - Returns: the neighbor that took the content, if any.
        func take(_ references: [Reference]) async -> PeerName?
        /// Whether the zone has enough copies of a blob that the store would only evict again.
        func isSurplus(_ digest: Digest, size: Int64, name: ReferenceName) async -> Bool
    }

    private struct State {
        var recipient: (any Recipient)?
        var bodies: [UnstoredBody] = []
        /// Until this time, downloads are not handed over.
        var pausedUntil: ContinuousClock.Instant?
    }

    private static let memoryLimit: Int64 = 32 << 20
    private static let countLimit = 512
    /// The largest body without a known digest. It can be offered only once it is complete and verified.
    static let wholeLimit: Int64 = 16 << 20
    /// How long a body stays after its handover, until gossip has announced the neighbor's copy.
    private static let linger = Duration.seconds(2)
    /// How long a small object stays, because a later copy may need it, as a module needs its checksum record.
    private static let smallLinger = Duration.seconds(60)
    /// How long no download is handed over after a neighbor has held one up.
    private static let pause = Duration.seconds(10)

    private let clock: any MonotonicClock
    private let state = Mutex(State())

    init(clock: any MonotonicClock) { self.clock = clock }

    package func setRecipient(_ recipient: (any Recipient)?) { state.withLock { $0.recipient = recipient } }

    func isSurplus(_ digest: Digest, size: Int64, name: ReferenceName) async -> Bool {
        await state.withLock { $0.recipient }?.isSurplus(digest, size: size, name: name) ?? false
    }

    /// Hands over a small object.
    package func handOver(_ bytes: [UInt8], as references: [Reference]) {
        guard let name = references.first?.name, !CopyTraffic.isReceiving else { return }
        let body = UnstoredBody(whole: bytes, clock: clock)
        guard admit(body, as: name, size: Int64(bytes.count)) else { return }
        offer(body, as: references, linger: Self.smallLinger)
    }

    /// Starts to hold a download that is relayed.
    /// - Parameters:
    ///   - reference: the download's reference, if its digest and size are known. It is then offered at once.
    ///   - stored: the file with the bytes before `offset`.
    /// - Returns: nil if no neighbor has room, or too much is held already.
    func begin(
        _ name: ReferenceName, size: Int64?, reference: Reference?, stored: FileSlice?,
        lease: (any PeerLease)?
    ) async -> UnstoredBody? {
        let now = clock.now
        guard state.withLock({ $0.recipient != nil && $0.pausedUntil ?? now <= now }),
            reference != nil || size ?? 0 <= Self.wholeLimit
        else { return nil }
        let capacity = min(size ?? .max, reference == nil ? Self.wholeLimit : UnstoredBody.window)
        guard
            let body = try? await UnstoredBody(
                capacity: capacity, size: size, after: stored, lease: lease, clock: clock),
            admit(body, as: name, size: size ?? 0)
        else { return nil }
        if let reference { offer(body, as: [reference]) }
        return body
    }

    /// Adds the next bytes of a download.
    /// - Returns: false if the handover was abandoned.
    func append(_ bytes: some Collection<UInt8>, to body: UnstoredBody) async -> Bool {
        let outcome = await body.append(bytes)
        if outcome == .stalled { state.withLock { $0.pausedUntil = clock.now + Self.pause } }
        return outcome == .added
    }

    /// Makes a body available to peers, and has a neighbor fetch it.
    func offer(_ body: UnstoredBody, as references: [Reference], linger: Duration = linger) {
        body.publish(as: references)
        let recipient = state.withLock { $0.recipient }
        Task.detached { [weak self, clock] in
            body.endHandover(taker: await recipient?.take(references))
            await body.waitForEnd()
            try? await clock.sleep(until: clock.now + linger, tolerance: nil)
            body.release()
            self?.state.withLock { $0.bodies.removeAll { $0 === body } }
        }
    }

    /// Returns the newest of the references that satisfy `isWanted`, with its body.
    func find(where isWanted: (Reference) -> Bool) -> (reference: Reference, body: UnstoredBody)? {
        for body in state.withLock({ $0.bodies }).reversed() {
            if let reference = body.references.first(where: isWanted) { return (reference, body) }
        }
        return nil
    }

    /// Waits up to `timeout` for the end of a body's handover.
    /// - Returns: the neighbor that took the body; nil if none did in time, or at once if this node holds no such body.
    func taker(of name: ReferenceName, within timeout: Duration) async -> PeerName? {
        await find { $0.name == name }?.body.taker(within: timeout)
    }

    private func admit(_ body: UnstoredBody, as name: ReferenceName, size: Int64) -> Bool {
        guard state.withLock({ $0.recipient })?.accepts(name, size: size) == true else { return false }
        return state.withLock { state in
            state.bodies.removeAll(where: \.isReleased)
            var (count, bytes) = (state.bodies.count, state.bodies.reduce(body.capacity) { $0 + $1.capacity })
            var fits: Bool { count < Self.countLimit && bytes <= Self.memoryLimit }
            for old in state.bodies where !fits && old.isHandedOver {
                old.release()
                (count, bytes) = (count - 1, bytes - old.capacity)
            }
            guard fits else { return false }
            state.bodies.append(body)
            return true
        }
    }
}
