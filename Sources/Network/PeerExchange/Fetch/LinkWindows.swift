package import Gossip
package import Support
internal import Synchronization

/// Queues the requests that exceed the `LinkWindow` of a member across the WAN. Bodies are served
/// round-robin. The pieces of one body are fetched in sequence, so that peers in the zone can copy them and
/// little is lost if this node fails.
package final class LinkWindows: Sendable {
    /// A piece being fetched.
    package struct Piece: Sendable {
        /// The body to which the piece belongs, or nil for a standalone piece.
        let body: ObjectIdentifier?
        /// Increases in the order in which pieces were started.
        fileprivate let number: UInt64
    }

    private struct Waiter {
        let piece: Piece
        let count: Int64
        let continuation: CheckedContinuation<LinkWindow.Query, Never>
    }

    private struct Link {
        var window = LinkWindow()
        /// At most one per piece.
        var waiters: [Waiter] = []
        /// The pieces that have not been fully requested yet.
        var begun: [Piece] = []
        /// The turn in which each body was last admitted.
        var turns: [ObjectIdentifier: UInt64] = [:]
        var turn: UInt64 = 0

        /// Returns whether the piece must wait for an earlier piece of the same body.
        func isBehind(_ piece: Piece) -> Bool {
            piece.body != nil && begun.contains { $0.body == piece.body && $0.number < piece.number }
        }

        /// Dequeues the next waiter if its request fits in the window.
        private mutating func next() -> Waiter? {
            let first = waiters.indices.filter { !isBehind(waiters[$0].piece) }.min { one, other in
                let (one, other) = (waiters[one].piece, waiters[other].piece)
                return (lastTurn(one), one.number) < (lastTurn(other), other.number)
            }
            guard let first, window.admits(waiters[first].count) else { return nil }
            let waiter = waiters.remove(at: first)
            turn += 1
            if let body = waiter.piece.body { turns[body] = turn }
            if waiters.isEmpty { turns = [:] }
            return waiter
        }

        /// Dequeues all waiters that can proceed.
        mutating func admit(now: LinkWindow.Instant) -> [(Waiter, LinkWindow.Query)] {
            var ready: [(Waiter, LinkWindow.Query)] = []
            while let next = next() { ready.append((next, window.ask(for: next.count, now: now))) }
            return ready
        }

        private func lastTurn(_ piece: Piece) -> UInt64 { piece.body.flatMap { turns[$0] } ?? 0 }
    }

    private struct State {
        var links: [NodeID: Link] = [:]
        var pieces: UInt64 = 0
    }

    private let state = Mutex(State())
    private let clock: any MonotonicClock

    package init(clock: any MonotonicClock) { self.clock = clock }

    /// Registers a piece that is about to be requested. The caller must call `asked` afterwards.
    package func begin(of body: ObjectIdentifier?, at peer: NodeID) -> Piece {
        state.withLock { state in
            state.pieces += 1
            let piece = Piece(body: body, number: state.pieces)
            state.links[peer, default: Link()].begun.append(piece)
            return piece
        }
    }

    /// Marks a piece as fully requested, so that the next piece of its body can proceed.
    package func asked(_ piece: Piece, at peer: NodeID) {
        change(peer) { $0.begun.removeAll { $0.number == piece.number } }
    }

    /// Returns the recommended size of one request to a member, in bytes.
    func grain(of peer: NodeID) -> Int64 { state.withLock { ($0.links[peer]?.window ?? LinkWindow()).grain } }

    /// Waits until the next `count` bytes of a piece may be requested. The caller must call `end` afterwards.
    /// Returns immediately if the task is canceled.
    package func waitForWindow(for count: Int64, of piece: Piece, at peer: NodeID) async -> LinkWindow.Query {
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let waiter = Waiter(piece: piece, count: count, continuation: continuation)
                let ready = state.withLock { state -> [(Waiter, LinkWindow.Query)] in
                    var link = state.links[peer, default: Link()]
                    defer { state.links[peer] = link }
                    guard !Task.isCancelled else {
                        return [(waiter, link.window.ask(for: count, now: clock.now))]
                    }
                    // The existing waiters may be queued behind this piece.
                    link.waiters.append(waiter)
                    return link.admit(now: clock.now)
                }
                for (waiter, question) in ready { waiter.continuation.resume(returning: question) }
            }
        } onCancel: {
            let ready = state.withLock { state -> (Waiter, LinkWindow.Query)? in
                guard var link = state.links[peer],
                    let location = link.waiters.firstIndex(where: { $0.piece.number == piece.number })
                else { return nil }
                let ready = (link.waiters.remove(at: location), link.window.ask(for: count, now: clock.now))
                state.links[peer] = link
                return ready
            }
            if let (waiter, question) = ready { waiter.continuation.resume(returning: question) }
        }
    }

    /// - Parameter isAnswered: whether the bytes arrived.
    package func end(_ question: LinkWindow.Query, at peer: NodeID, isAnswered: Bool) {
        change(peer) { link in
            if isAnswered {
                link.window.answered(question, now: clock.now)
            } else {
                link.window.failed(question)
            }
        }
    }

    /// Applies a change to a link and resumes the waiters that can now proceed.
    private func change(_ peer: NodeID, _ body: (inout Link) -> Void) {
        let ready = state.withLock { state -> [(Waiter, LinkWindow.Query)] in
            guard var link = state.links[peer] else { return [] }
            body(&link)
            let ready = link.admit(now: clock.now)
            state.links[peer] = link
            return ready
        }
        for (waiter, question) in ready { waiter.continuation.resume(returning: question) }
    }
}
