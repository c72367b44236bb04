import HostedLog
import OCI
import Replication
import StatusReport

extension HostedStatus {
    /// - Parameter limit: the most items in each list.
    package init(_ health: HostedHealth, limit: Int) {
        self.init(isKnown: health.isKnown)
        func list(_ condition: HostedHealth.Condition) -> List? {
            health.isKnown ? List(health.problems.filter { $0.condition == condition }, limit: limit) : nil
        }
        (missing, unavailable, underReplicated) = (list(.missing), list(.unavailable), list(.underReplicated))
        unconfigured = List(
            total: health.unconfigured.count, items: health.unconfigured.prefix(limit).map { Item(name: $0) })
        if health.hasBucket, !health.unconfigured.isEmpty { isUnconfiguredShared = true }
        logFailure = health.saveFailure
    }
}

extension HostedStatus.List {
    package init(_ problems: [HostedHealth.Problem], limit: Int) {
        let items = problems.prefix(limit).map { problem in
            var item = HostedStatus.Item(
                name: problem.key.description, replicas: problem.replicas, wantedReplicas: problem.wanted)
            item.storeName = (problem.key.group.registry == nil ? "go/" : Repository.prefix) + item.name
            return item
        }
        self.init(total: problems.count, items: items)
    }
}
