import FleetModel
import Support

extension FleetMetrics {
    /// Returns the fleet's share of `Metrics.example(adding:)`.
    package static func example() throws -> FleetMetrics {
        FleetMetrics(fleet: try JSONCoding.decode(FleetStatus.self, from: exampleFleet.utf8))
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
