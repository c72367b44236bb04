import Logging
import Problems
import Synchronization

/// The repositories that retention skips until an operator acts. Those with the same kind of obstacle share one problem.
final class PausedRepositories: Sendable {
    typealias Obstacles = [String: RetentionObstacle]

    private let logger: Logger
    private let current = Mutex(Obstacles())

    init(logger: Logger) { self.logger = logger }

    var obstacles: Obstacles { current.withLock { $0 } }

    /// - Parameter obstacles: by repository. Those that end by themselves are ignored.
    func replace(with obstacles: Obstacles) {
        let lasting = obstacles.filter { $0.value.problem(in: []) != nil }
        current.withLock { current in
            let knownCodes = Set(Self.problems(of: current).map(\.code))
            let added = lasting.filter { current[$0.key] == nil }
            current = lasting
            logger.problems.set(Self.problems(of: lasting), for: .node("retention"))
            // The registry raises an alarm only when a problem begins, not when it spreads to another repository.
            for problem in Self.problems(of: added) where knownCodes.contains(problem.code) {
                logger.problems.record(problem)
            }
        }
    }

    private static func problems(of obstacles: Obstacles) -> [Problem] {
        let byCode = Dictionary(grouping: obstacles.keys.sorted()) { obstacles[$0]?.problem(in: [])?.code }
        return byCode.values.compactMap { names in obstacles[names[0]]?.problem(in: names) }.mostSevereFirst
    }
}
