import Logging
import Problems
import Synchronization

/// The present problems of one endpoint. They are reported only while the endpoint is configured.
final class WebhookProblems: Sendable {
    struct Conditions: Equatable {
        /// A removed endpoint keeps its queue, in case it returns.
        var isConfigured = true
        var delivery: Problem?
        var overflow: Problem?
        var storage: Problem?
    }

    private let name: String
    private let logger: Logger
    private let conditions = Mutex(Conditions())

    init(ofEndpoint name: String, logger: Logger) {
        self.name = name
        self.logger = logger
    }

    func update(_ change: (inout Conditions) -> Void) {
        conditions.withLock { conditions in
            let before = conditions
            change(&conditions)
            guard conditions != before else { return }
            let problems = [conditions.delivery, conditions.overflow, conditions.storage].compactMap(\.self)
            logger.problems.set(conditions.isConfigured ? problems : [], for: .node("webhook \(name)"))
        }
    }
}
