import ChunkStore
import Gossip
import PeerExchange
import Support
import Synchronization

/// The bytes of one body of `UnstoredContent`. A body that exceeds its capacity passes through as a window,
/// which advances when the peers have read its oldest piece.
final class UnstoredBody: Sendable {
    enum Outcome { case added, abandoned, stalled }

    private enum Step {
        case end(Outcome)
        case wait(Duration)
    }

    private struct State {
        /// The pieces in memory, by their number.
        var pieces: [Int: [UInt8]] = [:]
        var oldest = 0
        /// The end of the bytes received so far.
        var end: Int64 = 0
        var size: Int64?
        /// The bytes that were written before the disk was full.
        var stored: FileSlice?
        var references: [Reference] = []
        /// The peers that found the body while it still had its beginning.
        var readers: Set<NodeID> = []
        var sent: [Int: Set<NodeID>] = [:]
        var hasAdvanced = false
        var timeouts = HandoverTimeouts()
        var lease: (any PeerLease)?
        /// When the lease ends, because peers that wait for this node could not read the body.
        var leaseExpiry: ContinuousClock.Instant?
        var isComplete = false
        var isReleased = false

        /// Drops the oldest piece if all active readers have it.
        mutating func advance(now: ContinuousClock.Instant) -> Bool {
            guard sent[oldest]?.isSuperset(of: timeouts.activeReaders) == true else { return false }
            (pieces[oldest], sent[oldest]) = (nil, nil)
            (oldest, hasAdvanced) = (oldest + 1, true)
            leaseExpiry = leaseExpiry ?? now + UnstoredBody.leaseTimeout
            return true
        }
    }

    static let window: Int64 = 8 << 20
    private static let leaseTimeout = Duration.seconds(3)

    /// The number of bytes that may be in memory.
    let capacity: Int64
    private let clock: any MonotonicClock
    /// Fulfilled when the neighbors have taken or refused the body, with the one that took it.
    private let taken = OneShot<PeerName?>()
    /// Fulfilled when no more bytes will arrive, with whether they were verified.
    private let ended = OneShot<Bool>()
    /// Counts the changes for which the download or a peer may be waiting.
    private let changes = Watched(0)
    private let state = Mutex(State())

    init(whole bytes: [UInt8], clock: any MonotonicClock) {
        self.clock = clock
        capacity = Int64(bytes.count)
        add(bytes)
        complete()
    }

    init(
        capacity: Int64, size: Int64?, after stored: FileSlice?, lease: (any PeerLease)?,
        clock: any MonotonicClock
    ) async throws {
        self.capacity = capacity
        self.clock = clock
        state.withLock { state in
            state.size = size
            state.lease = lease
            state.leaseExpiry = clock.now + Self.leaseTimeout
        }
        guard let stored else { return }
        let piece = stored.count / PeerExchange.pieceLength
        let start = piece * PeerExchange.pieceLength
        state.withLock { ($0.stored, $0.oldest, $0.end) = (stored, Int(piece), start) }
        add(try await Self.read(start..<stored.count, of: stored))
    }

    var references: [Reference] { state.withLock { $0.references } }
    var isReleased: Bool { state.withLock { $0.isReleased } }
    var isHandedOver: Bool { taken.current != nil && ended.current != nil }

    func publish(as references: [Reference]) {
        state.withLock { if !$0.isReleased { ($0.references, $0.leaseExpiry) = (references, nil) } }
    }

    /// Records that the neighbors have taken or refused the body.
    func endHandover(taker: PeerName?) {
        taken.fulfil(taker)
        changes.update { $0 &+= 1 }
    }

    /// Waits up to `timeout` for the end of the handover, and returns the neighbor that took the body.
    func taker(within timeout: Duration) async -> PeerName? {
        try? await taken.value(until: clock.now + timeout, clock: clock)
    }

    // MARK: the download

    /// Adds bytes, and waits until the window has room for more. Releases the body if it cannot continue.
    func append(_ bytes: some Collection<UInt8>) async -> Outcome {
        add(bytes)
        while true {
            let seen = changes.value
            let start = clock.now
            switch state.withLock({ nextStep(&$0, now: start) }) {
            case .end(let outcome):
                if outcome != .added { release() }
                return outcome
            case .wait(let timeout):
                do {
                    try await changes.wait(within: timeout, clock: clock) { $0 != seen }
                } catch {
                    release()
                    return .abandoned
                }
                state.withLock { $0.timeouts.endWait(after: clock.now - start, timeout: timeout) }
            }
        }
    }

    private func nextStep(_ state: inout State, now: ContinuousClock.Instant) -> Step {
        if state.isReleased { return .end(.abandoned) }
        if let expiry = state.leaseExpiry, expiry <= now { state.lease = nil }
        while state.end - Int64(state.oldest) * PeerExchange.pieceLength > capacity {
            if state.advance(now: now) { continue }
            if state.references.isEmpty || taken.current != nil && state.timeouts.activeReaders.isEmpty {
                return .end(.abandoned)
            }
            guard let timeout = state.timeouts.beginWait(received: state.end) else { return .end(.stalled) }
            guard state.lease != nil, let expiry = state.leaseExpiry else { return .wait(timeout) }
            return .wait(min(timeout, expiry - now))
        }
        return .end(.added)
    }

    private func add(_ bytes: some Collection<UInt8>) {
        state.withLock { state in
            var rest = bytes[...]
            while !rest.isEmpty, !state.isReleased {
                let (piece, filled) = state.end.quotientAndRemainder(dividingBy: PeerExchange.pieceLength)
                let part = rest.prefix(Int(PeerExchange.pieceLength - filled))
                state.pieces[Int(piece), default: []].append(contentsOf: part)
                state.end += Int64(part.count)
                rest = rest[part.endIndex...]
            }
        }
        changes.update { $0 &+= 1 }
    }

    /// Marks the bytes as complete and verified.
    func complete() {
        state.withLock { ($0.size, $0.isComplete) = ($0.end, true) }
        ended.fulfil(true)
        changes.update { $0 &+= 1 }
    }

    /// Waits briefly for the neighbor if it alone can serve the body from now on. The client's next request may
    /// go there.
    func waitForNeighbor() async {
        if state.withLock({ $0.hasAdvanced }) { _ = await taker(within: HandoverTimeouts.stallTimeout) }
    }

    func waitForEnd() async { _ = try? await ended.value() }

    /// Frees the bytes and the lease.
    func release() {
        let old = state.withLock { exchange(&$0, with: State(isReleased: true)) }
        withExtendedLifetime(old) {}
        ended.fulfil(false)
        changes.update { $0 &+= 1 }
    }

    // MARK: the peers

    /// Returns the body as served to a peer, or nil if its beginning passed before the peer first asked.
    func served(to peer: NodeID, as reference: Reference) -> (any LocalBody)? {
        let isReader = state.withLock { state in
            if !state.hasAdvanced { state.readers.insert(peer) }
            return state.readers.contains(peer) && !state.isReleased
        }
        return isReader ? Served(body: self, peer: peer, reference: reference) : nil
    }

    private struct Served: LocalBody {
        let body: UnstoredBody
        let peer: NodeID
        let reference: Reference

        var metadata: ContentMetadata { ContentMetadata(reference) }
        var transfer: TransferKey { .digest(reference.digest) }
        var isComplete: Bool { body.state.withLock { $0.isComplete } }
        var isFed: Bool { body.ended.current == nil }
        var hasFailed: @Sendable () -> Bool { { [ended = body.ended] in ended.current == false } }
        /// Includes the bytes that have left the window, because this peer has read them.
        var present: [Range<Int64>] { body.state.withLock { $0.end > 0 ? [0..<$0.end] : [] } }

        func read(_ range: Range<Int64>) async throws -> [UInt8] { try await body.read(range) }

        func noteSent(_ range: Range<Int64>) {
            body.state.withLock { state in
                state.timeouts.noteRead(by: peer)
                let piece = Int(range.upperBound / PeerExchange.pieceLength) - 1
                if range.upperBound % PeerExchange.pieceLength == 0, piece >= state.oldest {
                    state.sent[piece, default: []].insert(peer)
                }
            }
            body.changes.update { $0 &+= 1 }
        }

        func waitForMore(than count: Int64, within timeout: Duration) async {
            _ = try? await body.changes.wait(within: timeout, clock: body.clock) { _ in
                body.state.withLock { $0.end > count || $0.isComplete || $0.isReleased }
            }
        }
    }

    private func read(_ range: Range<Int64>) async throws -> [UInt8] {
        var bytes: [UInt8] = []
        while case let start = range.lowerBound + Int64(bytes.count), start < range.upperBound {
            let (number, offset) = start.quotientAndRemainder(dividingBy: PeerExchange.pieceLength)
            let count = min(range.upperBound - start, PeerExchange.pieceLength - offset)
            let (piece, stored) = state.withLock { ($0.pieces[Int(number)], $0.stored) }
            if let piece, offset + count <= piece.count {
                bytes += piece[Int(offset)..<Int(offset + count)]
            } else if let stored, start + count <= stored.count {
                bytes += try await Self.read(start..<start + count, of: stored)
            } else {
                throw Relay.Gone()
            }
        }
        return bytes
    }

    private static func read(_ range: Range<Int64>, of stored: FileSlice) async throws -> [UInt8] {
        range.isEmpty ? [] : try await FileBytes.read(FileSlice(file: stored.file, range: range))
    }
}
