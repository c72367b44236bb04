import Gossip
import Problems
import Support
import Upstream

extension Metrics {
    /// Returns the metrics of a node that uses every feature, from which `make docs` writes the metrics reference.
    ///
    /// A label whose values are not a fixed set has the value `*`. `make docs` fails if the sources name a metric that
    /// is absent here.
    /// - Parameter added: the examples of higher layers.
    package static func example(adding added: [any Metric]) throws -> Metrics {
        let metrics = Metrics()
        var status = NodeStatus(version: "*", uptimeSeconds: 0)
        status.certificates = [.init(name: "*", expires: 0)]
        metrics.metadata.update(status)
        metrics.problems.update(
            Problem.Severity.allCases.filter { $0 != .event }.map {
                Problem(code: "*", severity: $0, subject: "", facts: [:])
            })

        _ = metrics.upstreams["*"]
        metrics.registries["*"].noteRateLimit(limit: 0, remaining: 0)
        metrics.registries["*"].notePushes(waiting: 0, refused: 0)

        let list = #"{"name": "*", "endedSecondsAgo": 0, "failedFiles": 0}"#
        metrics.warming.update([try JSONCoding.decode(NodeStatus.Warming.self, from: list.utf8)])
        metrics.added.update(added)
        metrics.keep.update(.init(inUse: 0, stored: 0, problems: []))
        metrics.webhooks.set {
            [.init(name: "*", queued: 0, delivered: 0, failures: 0, dropped: 0, failingSeconds: 0)]
        }

        var hosted = HostedStatus(isKnown: true)
        let empty = HostedStatus.List()
        (hosted.missing, hosted.unavailable, hosted.underReplicated) = (empty, empty, empty)
        metrics.hosted.update(hosted)

        metrics.peers.set { [.init(node: "*", zone: "*", state: "alive", address: "", name: "*")] }
        metrics.gossip.set { .init(gossip: GossipCounters(), refusedHandshakes: 0, droppedFirstMessages: 0) }
        var survival = NodeStatus.Survival(nodes: 1)
        (survival.total, survival.surviving) = (.init(), .init())
        metrics.survival.update(survival)
        return metrics
    }
}
