import FleetModel
import FleetPlan
import FleetProblems
import Logging
import Problems
import Support

/// Reports that this node has long served another revision than its neighbors.
struct NeighborProblems {
    /// How long the nodes may serve different revisions.
    private static func tolerance(interval: Duration) -> Duration { max(interval * 10, .seconds(30)) }

    let exchange: NeighborExchange
    let environment: Watched<FleetEnvironment>
    let logger: Logger

    /// Runs until the task is cancelled.
    func run() async {
        var behindSince: [String: ContinuousClock.Instant] = [:]
        while !Task.isCancelled {
            let (snapshot, current) = (exchange.snapshot.value, environment.value)
            let now = current.clock.now
            let lags = Self.lags(in: snapshot)
            behindSince = Dictionary(uniqueKeysWithValues: lags.keys.map { ($0, behindSince[$0] ?? now) })
            let deadlines = behindSince.mapValues { $0 + Self.tolerance(interval: current.settings.interval) }
            let lasting = lags.filter { deadlines[$0.key] ?? now <= now }.sorted { $0.key < $1.key }
            logger.problems.set(lasting.map(\.value), for: .site("neighbors"))

            let timeout = deadlines.values.filter { $0 > now }.min().map { $0 - now }
            _ = try? await exchange.snapshot.wait(within: timeout, clock: current.clock.monotonic) {
                $0.version != snapshot.version
            }
        }
    }

    private static func lags(in snapshot: NeighborExchange.Snapshot) -> [String: Problem] {
        var problems: [String: Problem] = [:]
        for (member, state) in snapshot.neighbors {
            for (name, revision) in snapshot.own.state.revisionsAhead(at: state) where problems[name] == nil {
                problems[name] = Problem(
                    .nodesDisagree, subject: name, ["neighbor": member.name, "revision": "\(revision)"])
            }
        }
        return problems
    }
}
