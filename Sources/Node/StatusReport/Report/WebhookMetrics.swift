import Support
import Synchronization

/// The metrics of event webhooks, labeled with the configured name of each.
public final class WebhookMetricsFamily: Metric {
    package struct Counts: Sendable {
        package let name: String
        package let queued: Int
        let delivered: Int
        let failures: Int
        let dropped: Int
        let failingSeconds: Int

        package init(
            name: String, queued: Int, delivered: Int, failures: Int, dropped: Int, failingSeconds: Int
        ) {
            (self.name, self.queued, self.delivered) = (name, queued, delivered)
            (self.failures, self.dropped, self.failingSeconds) = (failures, dropped, failingSeconds)
        }
    }

    /// A closure that is stored directly in a `Mutex` is wrapped in another thunk at every access.
    private struct Source {
        var counts: @Sendable () -> [Counts] = { [] }
    }

    private let source = Mutex(Source())

    public init() {}

    package func set(_ source: @escaping @Sendable () -> [Counts]) {
        self.source.withLock { $0.counts = source }
    }

    public func render(into text: inout String) {
        let webhooks = source.withLock { $0.counts }()
        func series(_ name: String, _ kind: String, _ help: String, _ value: KeyPath<Counts, Int>) {
            MetricText.family(
                name, help, kind: kind, webhooks.map { ([("webhook", $0.name)], $0[keyPath: value]) },
                into: &text)
        }
        series("edgenode_webhook_queued_events", "gauge", "Events that await delivery.", \.queued)
        series(
            "edgenode_webhook_failing_seconds", "gauge",
            "Seconds for which all deliveries have failed; 0 after a success.",
            \.failingSeconds)
        series(
            "edgenode_webhook_delivered_total", "counter", "Events that the endpoint accepted.", \.delivered)
        series("edgenode_webhook_failures_total", "counter", "Delivery attempts that failed.", \.failures)
        series(
            "edgenode_webhook_dropped_total", "counter", "Events lost because the queue was full or corrupt.",
            \.dropped)
    }
}
