import Support
import Synchronization
import Upstream

/// The rate limit and push metrics of one registry.
public final class RegistryMetrics: Sendable {
    /// The requests allowed per window, or 0 until the registry reports a limit.
    public let limit = Gauge(
        "edgenode_registry_ratelimit_limit",
        "Requests allowed per rate limit window, as reported by the registry.")
    public let remaining = Gauge(
        "edgenode_registry_ratelimit_remaining",
        "Requests remaining in the rate limit window, as last reported by the registry.")
    public let limited = Counter(
        "edgenode_registry_limited_total", "Requests that the registry rejected with status 429.")
    /// The metrics of manifests that were pushed to this node for the registry.
    package let waiting = Gauge(
        "edgenode_registry_pushes_waiting", "Pushed manifests queued for the upstream registry.")
    package let refused = Gauge(
        "edgenode_registry_pushes_refused", "Queued manifests that the upstream registry refused.")
    package let delivered = Counter(
        "edgenode_registry_pushes_total", "Pushed manifests that the upstream registry accepted.")
    private let sawRateLimit = Atomic<Bool>(false)
    private let sawPush = Atomic<Bool>(false)

    init() {}

    /// Whether the registry has ever reported a rate limit.
    var hasRateLimit: Bool { sawRateLimit.load(ordering: .relaxed) }

    /// Whether anything was ever pushed to this node for the registry.
    var hasPushes: Bool { sawPush.load(ordering: .relaxed) }

    package func notePushes(waiting: Int, refused: Int, delivered: Int = 0) {
        self.waiting.set(waiting)
        self.refused.set(refused)
        self.delivered.add(delivered)
        sawPush.store(true, ordering: .relaxed)
    }

    package func note(_ reported: UpstreamRateLimit) {
        noteRateLimit(limit: reported.limit, remaining: reported.remaining)
    }

    package func noteRateLimit(limit: Int?, remaining: Int?) {
        if let limit { self.limit.set(limit) }
        if let remaining { self.remaining.set(remaining) }
        sawRateLimit.store(true, ordering: .relaxed)
    }
}

/// The metrics of each configured registry.
public final class RegistryMetricsFamily: Metric {
    private let members = Mutex<[String: RegistryMetrics]>([:])

    public init() {}

    /// Returns the metrics of a registry. Use it only for configured registries, because every name creates
    /// new series.
    public subscript(name: String) -> RegistryMetrics {
        members.withLock { members in
            if let known = members[name] { return known }
            let new = RegistryMetrics()
            members[name] = new
            return new
        }
    }

    public func render(into text: inout String) {
        let members = members.withLock { $0 }.sorted { $0.key < $1.key }
        func gauge(_ path: KeyPath<RegistryMetrics, Gauge>, where isShown: (RegistryMetrics) -> Bool) {
            guard let first = members.first?.value[keyPath: path] else { return }
            let series = members.map { ([("registry", $0)], isShown($1) ? $1[keyPath: path].value : nil) }
            MetricText.family(first.name, first.help, series, into: &text)
        }
        func counter(_ path: KeyPath<RegistryMetrics, Counter>, where isShown: (RegistryMetrics) -> Bool) {
            guard let first = members.first?.value[keyPath: path] else { return }
            let series = members.map { ([("registry", $0)], isShown($1) ? $1[keyPath: path].value : nil) }
            MetricText.family(first.name, first.help, kind: "counter", series, into: &text)
        }
        gauge(\.limit, where: \.hasRateLimit)
        gauge(\.remaining, where: \.hasRateLimit)
        gauge(\.waiting, where: \.hasPushes)
        gauge(\.refused, where: \.hasPushes)
        counter(\.delivered, where: \.hasPushes)
        counter(\.limited) { _ in true }
    }
}
