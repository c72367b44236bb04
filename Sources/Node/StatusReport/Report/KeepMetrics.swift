import Support
import Synchronization

/// The metrics of the images that the node keeps.
package final class KeepMetricsFamily: Metric {
    private let state = Mutex<NodeStatus.Keep?>(nil)

    package func update(_ keep: NodeStatus.Keep?) { state.withLock { $0 = keep } }

    package func render(into text: inout String) {
        let keep = state.withLock { $0 }
        func gauge(_ name: String, _ help: String, _ series: [(labels: [(String, String)], value: Int64?)]) {
            MetricText.family(name, help, series, into: &text)
        }
        gauge(
            "edgenode_keep_images",
            "Images that [keep] finds in use; absent while one of its sources cannot be read.",
            [([], keep?.inUse.map(Int64.init))])
        gauge(
            "edgenode_keep_stored_images", "Images in use that are completely stored.",
            [([], keep.map { Int64($0.stored) })])
    }
}
