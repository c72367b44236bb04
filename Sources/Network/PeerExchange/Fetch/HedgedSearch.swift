internal import FetchPlanning
internal import Gossip
internal import Support

/// Asks members in order, without letting a slow or silent one delay the rest: the next member is asked when the
/// previous one has answered in vain, or is late.
struct HedgedSearch<Answer: Sendable>: Sendable {
    private enum Event: Sendable {
        case answer(Answer, position: Int)
        /// The member at this position has answered a ping.
        case alive(Int)
        /// - isFinal: the member has had the time to read from its disk.
        case late(Int, isFinal: Bool)
        case slowStart
        case nothing
    }

    /// How long a member whose link is clear may work on its answer. It may have to hash 32 MiB.
    private static var workingTime: Duration { .milliseconds(500) }

    let members: [SourceEstimate]
    /// The time beyond two round trips after which an answer is late.
    let grace: Duration
    /// Returns whether a member answers a ping. Nil if answers need no work, so that a late one shows a slow link.
    let ping: (@Sendable (NodeID) async -> Bool)?
    let clock: any MonotonicClock
    let ask: @Sendable (NodeID) async -> Answer

    /// Passes the answers to `accept` as they arrive, until it returns a value.
    func first<Value: Sendable>(_ accept: (Answer, NodeID) async -> Value?) async -> Value? {
        let (nodes, ask) = (members.compactMap(\.id.node), ask)
        guard nodes.count > 1 else {
            guard let node = nodes.first else { return nil }
            return await accept(await ask(node), node)
        }
        return await withTaskGroup(of: Event.self) { group in
            defer { group.cancelAll() }
            var (asked, answered) = (0, 0)
            var alive: Set<Int> = []
            var asksNext = true
            // Most searches have ended by then.
            if ping != nil { group.addTask { await self.event(.slowStart, after: .milliseconds(10)) } }
            while answered < nodes.count, !Task.isCancelled {
                if asksNext, asked < nodes.count {
                    let (position, delay) = (
                        asked, (members[asked].roundTrip ?? .zero) * 2 + grace * (1 << asked)
                    )
                    group.addTask { .answer(await ask(nodes[position]), position: position) }
                    group.addTask { await self.event(.late(position, isFinal: false), after: delay) }
                    asked += 1
                }
                asksNext = false
                switch await group.next() {
                case .answer(let answer, let position):
                    if let value = await accept(answer, nodes[position]) { return value }
                    answered += 1
                    asksNext = position == asked - 1
                case .late(let position, false) where alive.contains(position):
                    group.addTask {
                        await self.event(.late(position, isFinal: true), after: Self.workingTime)
                    }
                case .late(let position, _): asksNext = position == asked - 1
                case .slowStart:
                    // The pings also open the connections that the transfer is about to use.
                    for (position, node) in nodes.enumerated() {
                        group.addTask { [ping] in await ping?(node) == true ? .alive(position) : .nothing }
                    }
                case .alive(let position): alive.insert(position)
                case .nothing: break
                case nil: return nil
                }
            }
            return nil
        }
    }

    private func event(_ event: Event, after delay: Duration) async -> Event {
        (try? await clock.sleep(for: delay)) == nil ? .nothing : event
    }
}
