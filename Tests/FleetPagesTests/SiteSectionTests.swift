import FleetModel
import FleetPages
import StatusReport
import Testing

@Suite("The site in a node's status")
struct SiteSectionTests {
    private var report: NodeStatusReport {
        var progress = RolloutProgress(.complete)
        progress.activeRevision = 3
        var status = NodeStatus(version: "1", uptimeSeconds: 1)
        status.siteProgress = .init(name: "oslo", rollouts: ["till_app": progress], problems: [])
        return NodeStatusReport(node: status, metrics: Metrics())
    }

    @Test func keepsTheNamesOfRolloutsWhileFieldsAreInSnakeCase() throws {
        let json = try report.json()
        let text = String(decoding: json, as: UTF8.self)
        for key in ["site", "till_app", "active_revision"] { #expect(text.contains("\"\(key)\""), "\(key)") }
        #expect(try NodeStatusReport(json: json, site: NodeStatus.Site.self) == report)
    }

    @Test func aProgramWithoutTheFleetSkipsIt() throws {
        let decoded = try NodeStatusReport(json: report.json(), site: nil)
        #expect(decoded.node.site?.content == nil && decoded.node.publicView.site == nil)
        #expect(decoded.node.version == "1" && decoded != report)
    }
}
