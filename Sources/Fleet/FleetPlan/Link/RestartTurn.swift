import FleetModel

/// The result of asking another node of the site whether it restarts.
package struct NeighborRestart: Sendable, Equatable {
    let key: String
    let name: String
    /// Whether its key sorts before this node's.
    let hasPriority: Bool
    let status: RestartStatus?

    /// - Parameter status: nil if the node did not answer.
    package init(key: String, name: String, hasPriority: Bool, status: RestartStatus?) {
        self.key = key
        self.name = name
        self.hasPriority = hasPriority
        self.status = status
    }
}

/// Decides when a node may restart for new settings, so that another node of its site serves meanwhile.
///
/// A node shows a claim before it asks its neighbors, and restarts only if none of them shows one. Of two nodes that ask
/// at once, at least one therefore sees the other's claim. The node with the higher key then withdraws its own.
struct RestartTurn: Sendable {
    enum Step: Equatable {
        case restart
        case askAgain(after: Duration)
        /// The settings have failed on a neighbor.
        case giveUp(reason: String)
    }

    private struct Answer {
        let phase: RestartStatus.Phase?
        let time: ContinuousClock.Instant
    }

    private static let pause = Duration.milliseconds(500)
    /// How long a node of release 0.5.0 may take to get the same settings and begin its restart.
    private static let olderReleaseDelay = Duration.seconds(10)
    private static let shortestSilence = Duration.seconds(20)
    /// Ends the wait for a neighbor that answers but never finishes.
    private static let longestWait = Duration.seconds(1800)

    private(set) var isClaiming = true
    /// The name of the neighbor that the node waits for.
    private(set) var awaited: String?
    private let digest: UInt64?
    private let silence: Duration
    private let start: ContinuousClock.Instant
    /// The last answer of each neighbor, by its key.
    private var answers: [String: Answer] = [:]

    /// - Parameters:
    ///   - digest: identifies the settings. Nil ignores their failure on neighbors.
    ///   - timeout: the time that a trial has.
    init(digest: UInt64?, timeout: Duration, at now: ContinuousClock.Instant) {
        self.digest = digest
        silence = max(timeout, Self.shortestSilence)
        start = now
    }

    mutating func next(after neighbors: [NeighborRestart], at now: ContinuousClock.Instant) -> Step {
        for neighbor in neighbors {
            guard let status = neighbor.status else { continue }
            answers[neighbor.key] = Answer(phase: status.phase, time: now)
            // A neighbor that is not idle may be trying the settings again.
            if status.phase == .idle, let failure = status.failure, failure.digest == digest {
                return .giveUp(
                    reason: "they were not tried, because they failed on \(neighbor.name): \(failure.reason)")
            }
        }
        if now - start >= Self.longestWait { return .restart }
        if let neighbor = neighbors.first(where: { goesFirst($0, at: now) }) {
            awaited = neighbor.name
            isClaiming = false
            return .askAgain(after: Self.pause)
        }
        guard isClaiming else {
            isClaiming = true
            return .askAgain(after: .zero)
        }
        // Such a neighbor withdraws its claim, unless it has asked before this node showed one.
        let hasRival = neighbors.contains { $0.status?.phase == .claiming }
        return hasRival ? .askAgain(after: Self.pause) : .restart
    }

    private func goesFirst(_ neighbor: NeighborRestart, at now: ContinuousClock.Instant) -> Bool {
        guard let status = neighbor.status else { return mayReturn(answers[neighbor.key], at: now) }
        switch status.phase {
        case .idle?: return false
        case .claiming?: return neighbor.hasPriority
        case .restarting?: return true
        case nil: return now - start < Self.olderReleaseDelay
        }
    }

    /// A neighbor that does not answer is either restarting or dead. One that has announced a restart gets more time.
    private func mayReturn(_ last: Answer?, at now: ContinuousClock.Instant) -> Bool {
        let hasAnnounced = last?.phase == .claiming || last?.phase == .restarting
        let timeout = hasAnnounced ? silence * 3 : silence
        return now - (last?.time ?? start) < timeout
    }
}
