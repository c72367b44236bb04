import Support
import Synchronization

/// The metrics of scheduled warming, labeled with the configured name of each list.
public final class WarmingMetricsFamily: Metric {
    private let lists = Mutex<[NodeStatus.Warming]>([])

    public init() {}

    package func update(_ lists: [NodeStatus.Warming]) { self.lists.withLock { $0 = lists } }

    public func render(into text: inout String) {
        let lists = lists.withLock { $0 }
        func series(_ name: String, _ help: String, _ value: (NodeStatus.Warming) -> Int?) {
            MetricText.family(name, help, lists.map { ([("list", $0.name)], value($0)) }, into: &text)
        }
        series("edgenode_warming_active", "1 while a list is being prefetched, by list.") {
            $0.progress == nil ? 0 : 1
        }
        series("edgenode_warming_failed_files", "Files that the last run failed to fetch, by list.") {
            $0.failedFiles
        }
        series("edgenode_warming_age_seconds", "Seconds since the last run of a list ended, by list.") {
            $0.endedSecondsAgo
        }
    }
}
