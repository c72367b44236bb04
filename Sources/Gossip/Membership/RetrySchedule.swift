import Support

/// Chooses the dead members to contact (docs/reference/clusters.md). Each member's pause grows with its absence. A
/// round has separate places for permanent and short-lived members, so the number of dead members affects neither
/// the traffic nor how soon a member that has just gone is found again.
struct RetrySchedule: Sendable {
    private struct Candidate {
        let position: Int
        let absence: Duration
        let presence: Duration
        let lastRetry: GossipTime
    }

    /// The number of members in the first rounds, when all saved members count as dead.
    private static let firstWidths = [64, 16, 16, 16]

    private(set) var nextWake: GossipTime
    private var rounds = 0

    init(now: GossipTime) { nextWake = now }

    /// Returns the positions of the members to contact now.
    mutating func due(_ cluster: inout ClusterView) -> [Int] {
        guard cluster.now >= nextWake else { return [] }
        let width = Self.firstWidths.dropFirst(rounds).first
        let pause = Backoff(initial: .seconds(1), maximum: cluster.configuration.retryInterval)
            .delay(doublings: rounds)
        nextWake = cluster.now + pause * Double.random(in: 0.5..<1.5, using: &cluster.random)
        rounds += 1
        let (permanent, shortLived) = Self.candidates(ignoringPauses: width != nil, &cluster)
        var chosen: [Int] = []
        func take(_ count: Int, of group: [Candidate], lowest key: (Candidate) -> Duration) {
            let ranked = group.map { (key($0), $0.lastRetry, $0.position) }.sorted(by: <)
            chosen += ranked.lazy.map(\.2).filter { [chosen] in !chosen.contains($0) }.prefix(count)
        }
        if let width {
            take(width * 3 / 4, of: permanent) { $0.absence }
            take(width - chosen.count, of: permanent + shortLived) { $0.absence }
        } else {
            take(2, of: permanent) { $0.absence }
            take(1, of: shortLived) { $0.absence }
            take(1, of: shortLived) { .zero - $0.presence }
            // The members whose last attempt is the oldest, so that each has its turn.
            for group in [permanent, shortLived] { take(1, of: group) { _ in .zero } }
        }
        for position in chosen { cluster[position].lastRetry = cluster.now }
        return chosen
    }

    private static func candidates(ignoringPauses: Bool, _ cluster: inout ClusterView) -> (
        permanent: [Candidate], shortLived: [Candidate]
    ) {
        // Retry dead remote members rarely: they rejoin by themselves, and retries use the WAN.
        let isRare = !cluster.far.isEmpty && Int.random(in: 0..<6, using: &cluster.random) > 0
        let taken = Set(cluster.reached.map { cluster[$0].endpoint } + cluster.configuration.endpoints)
        var (permanent, shortLived): ([Candidate], [Candidate]) = ([], [])
        for position in cluster.members.indices where cluster[position].status == .dead {
            let (member, isPermanent) = (cluster[position], cluster.isPermanent(position))
            let absence = member.history.absence(now: cluster.now)
            let pause = pause(afterAbsence: absence, isPermanent: isPermanent, cluster.configuration)
            let isDue = member.lastRetry.map { cluster.now - $0 >= pause } ?? true
            guard !taken.contains(member.endpoint),
                ignoringPauses || isDue && !(isRare && cluster.isLeftToOthers(position))
            else { continue }
            let candidate = Candidate(
                position: position, absence: absence, presence: member.history.presence(now: cluster.now),
                lastRetry: member.lastRetry ?? GossipTime())
            if isPermanent { permanent.append(candidate) } else { shortLived.append(candidate) }
        }
        return (permanent, shortLived)
    }

    /// A permanent member is due in every round for three days, and a short-lived one for five minutes.
    private static func pause(
        afterAbsence absence: Duration, isPermanent: Bool, _ configuration: GossipConfiguration
    ) -> Duration {
        let pause = isPermanent ? min(absence / 25_920, .seconds(60)) : min(absence / 30, .seconds(1800))
        return pause <= configuration.retryInterval ? .zero : pause
    }
}
