import PullThrough
import Synchronization

/// Observes the planners of one node's downloads.
final class Decisions: Sendable {
    typealias EventKind = PullPlan.Event.Kind

    struct Summary {
        var events: Set<EventKind> = []
        /// The bytes that each trial has requested.
        var trials: [Int64] = []
        /// The bytes that separate requests for ranges have asked for.
        var rangeBytes: Int64 = 0
        /// Whether the ranking has preferred another source to peers because of their speed.
        var hasLeftSlowPeers = false
        var hasLeftBusyPeers = false
        var unexpected: [String] = []

        fileprivate mutating func record(_ event: PullPlan.Event, _ effects: [PullPlan.Effect]) {
            events.insert(event.kind)
            if event.kind == .passedOver { hasLeftSlowPeers = true }
            for effect in effects {
                switch effect {
                case .measure(_, let count, _): trials.append(count)
                case .fetchRange(let range): rangeBytes += Int64(range.count)
                case .close(.outpaced): hasLeftSlowPeers = true
                case .leaveBusyHolders: hasLeftBusyPeers = true
                case .giveUp(.unexpected(let kind, let state)): unexpected.append("\(kind) while \(state)")
                default: break
                }
            }
        }
    }

    private let state = Mutex(Summary())

    init(of coordinator: FetchCoordinator, node: Int, _ journal: Journal) {
        coordinator.observer.withLock { observer in
            observer = { [self] event, effects in
                state.withLock { $0.record(event, effects) }
                if journal.isTraced, let line = Self.describe(event, effects) { journal.trace(node, line) }
            }
        }
    }

    var summary: Summary { state.withLock { $0 } }

    /// Returns nil for progress and timers that change nothing.
    private static func describe(_ event: PullPlan.Event, _ effects: [PullPlan.Effect]) -> String? {
        let effects = effects.filter { if case .setTimer = $0 { false } else { true } }
        let routine: [EventKind] = [
            .timerFired, .received, .rangeReceived, .heldBack, .peerAsked, .wantsAll, .wantsRange,
        ]
        let isRoutine = routine.contains(event.kind)
        guard !isRoutine || !effects.isEmpty else { return nil }
        let cause = event.kind == .timerFired ? "timerFired" : "\(event)"
        let text = "PLAN \(cause) => \(effects.map { "\($0)" }.joined(separator: ", "))"
        // Descriptions qualify every type with its module and its outer types.
        return text.replacing(/(?:[A-Z]\w*\.)+/, with: "")
    }
}
