import Support

/// Lets one node of a site request each pack, while its neighbors wait and then copy the content from it.
///
/// A node sets its claim before it asks for those of the others, so two nodes never both see none. Of two that claim at
/// once, the later one in a fixed order withdraws.
package final class PackClaims: Sendable {
    package enum Kind: String, Sendable {
        case images, files
        /// An image pack without the content of attachments.
        case manifests
    }

    package enum State: UInt8, Sendable {
        case idle, claimed
        /// The node has stored the pack's content.
        case done
    }

    enum Decision: Equatable {
        case fetch
        /// Ordinary pulls find the content at a neighbor, or share its download.
        case pull
        case wait
        case withdraw

        /// - Parameters:
        ///   - earlier: the states of the neighbors before this node; nil for one that does not say.
        ///   - later: the same for the others.
        init(earlier: [State?], later: [State?]) {
            if (earlier + later).contains(where: { $0 == nil || $0 == .done }) {
                self = .pull
            } else if earlier.contains(.claimed) {
                self = .withdraw
            } else {
                self = later.contains(.claimed) ? .wait : .fetch
            }
        }
    }

    /// Names a pack.
    package struct Subject: Sendable {
        package let rollout: String
        package let listID: UInt64
        package let kind: Kind

        package init(rollout: String, listID: UInt64, kind: Kind) {
            self.rollout = rollout
            self.listID = listID
            self.kind = kind
        }

        fileprivate var key: String { "\(rollout)/\(kind)" }
    }

    package typealias Neighbors = (earlier: [State?], later: [State?])

    private let states = Watched<[String: (listID: UInt64, state: State)]>([:])

    package init() {}

    package func state(of subject: Subject) -> State {
        states.value[subject.key].flatMap { $0.listID == subject.listID ? $0.state : nil } ?? .idle
    }

    package func set(_ state: State, for subject: Subject) {
        states.update { $0[subject.key] = (subject.listID, state) }
    }

    /// Waits until no neighbor is fetching the pack.
    /// - Returns: whether this node has the claim, which it must end with `set`.
    package func claim(_ subject: Subject, clock: any MonotonicClock, neighbors: () async -> Neighbors)
        async throws -> Bool
    {
        var isClaimed = true
        var hasClaim = false
        var pause = Duration.milliseconds(20)
        defer { if !hasClaim { set(.idle, for: subject) } }
        set(.claimed, for: subject)
        while true {
            let (earlier, later) = await neighbors()
            try Task.checkCancellation()
            let decision = Decision(earlier: earlier, later: later)
            hasClaim = decision == .fetch && isClaimed
            if hasClaim || decision == .pull { return hasClaim }
            isClaimed = decision != .withdraw
            set(isClaimed ? .claimed : .idle, for: subject)
            try await clock.sleep(for: pause)
            pause = min(pause * 1.5, .seconds(1))
        }
    }
}
