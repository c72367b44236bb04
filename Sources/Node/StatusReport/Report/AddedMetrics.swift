import Support
import Synchronization

/// The place of the metrics that higher layers declare.
package final class AddedMetrics: Metric {
    private let metrics = Mutex<[any Metric]>([])

    package func update(_ metrics: [any Metric]) { self.metrics.withLock { $0 = metrics } }

    package func render(into text: inout String) {
        for metric in metrics.withLock({ $0 }) { metric.render(into: &text) }
    }
}
