import FleetModel
import Gossip
import Problems
import Support
import Upstream

extension Metrics {
    /// Returns the metrics of a node that uses every feature, from which `make docs` writes the metrics reference.
    ///
    /// A label whose values are not a fixed set has the value `*`. `make docs` fails if the sources name a metric that
    /// is absent here.
    package static func example() throws -> Metrics {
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
        metrics.fleet.update(
            try JSONCoding.decode(FleetStatus.self, from: exampleFleet.utf8),
            keep: .init(inUse: 0, stored: 0, problems: []))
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

    private static let exampleFleet = """
        {
          "sites": [{
            "name": "*", "labels": [], "state": "ok", "lastSeenSeconds": 0, "enrolled": true,
            "clientNodes": {"on": 0, "off": 0, "unknown": 0, "withProblems": []},
            "rollouts": {
              "*": {"state": "complete", "bytes": 0, "wholeLayers": [{"reason": "*", "layers": 1, "lasting": true}]}
            },
            "nodes": [{
              "key": "", "name": "", "state": "ok", "clockSkewSeconds": 0, "cloned": false,
              "observedProblems": [
                {"code": "*", "severity": "event", "subject": "", "facts": {}, "text": "", "remedy": ""},
                {"code": "*", "severity": "warning", "subject": "", "facts": {}, "text": "", "remedy": ""},
                {"code": "*", "severity": "error", "subject": "", "facts": {}, "text": "", "remedy": ""},
                {"code": "*", "severity": "critical", "subject": "", "facts": {}, "text": "", "remedy": ""},
                {"code": "*", "severity": "fatal", "subject": "", "facts": {}, "text": "", "remedy": ""}
              ],
              "health": {"version": "", "alarms": 0, "storeBytes": 0, "storeLimit": 0, "wanBytes": 0, "linkBytes": 0}
            }]
          }],
          "rollouts": [{
            "name": "*", "revision": 1, "created": 0, "delivery": {"targets": [], "canaries": []},
            "promoted": false, "modules": 0, "sites": 1, "states": {}, "wanBytes": 0, "plainBytes": 0
          }]
        }
        """
}
