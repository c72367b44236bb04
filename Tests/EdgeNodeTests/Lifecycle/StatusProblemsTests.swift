import FleetModel
import FleetPages
import Logging
import ProblemTestSupport
import Problems
import StatusModel
import StatusReport
import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeRuntime

@Suite("The problems in a node's status")
struct StatusProblemsTests {
    private let registry = ProblemRegistry()
    private var problems: ProblemReporter { registry.logger.problems }
    private let warning = Problem(.tlsCertificateExpiring, ["day": "2030-01-01"])
    private let error = Problem(.tlsCertificateExpired, ["day": "2030-01-01"])

    private var status: NodeStatus {
        var status = NodeStatus(version: "1", uptimeSeconds: 1)
        status.keep = .init(inUse: 1, stored: 0, problems: [])
        status.checks = [.init(name: "bucket", summary: "available")]
        status.setProblems(from: registry.latest)
        status.setSiteProblems(from: registry.latest, siteName: "oslo")
        return status
    }

    @Test func releasedFieldsRepeatTheErrorsOfTheirSources() {
        for source in [ProblemSource.keep, .check("bucket"), .site("test")] {
            problems.set(warning, for: source)
        }
        #expect(status.site == nil && status.keep?.problem == nil && status.checks?[0].problem == nil)

        for source in [ProblemSource.keep, .check("bucket"), .site("test")] {
            problems.set([warning, error], for: source)
        }
        #expect(status.siteProgress?.name == "oslo" && status.siteProgress?.problems == ["\(error)"])
        #expect(status.keep?.problem == "\(error)" && status.keep?.problems == ["\(error)"])
        #expect(status.checks?[0].problem == "\(error)")
        #expect(status.notReadyBecause == nil && status.aloneBecause == nil && status.alarms.isEmpty)
    }

    @Test func releasedFieldsHaveTheReasonsOfTheNodesOwnProblems() {
        problems.set(Problem(.storeNotWritable, ["reason": "no space"]), for: .storeWrites)
        problems.set(Problem(.standalone, ["reason": "bad secret"]), for: .standalone)
        problems.set(Problem(.storeUnreadable, ["reason": "bad index"]), for: .node("store reads"))
        #expect(status.store.notKeptBecause?.hasPrefix("no space; if the disk") == true)
        #expect(status.aloneBecause?.hasPrefix("bad secret; restore the file") == true)
        #expect(status.notReadyBecause == "cannot read the store: bad index")
        problems.set(Problem(.nodeStopping), for: .node("stop"))
        #expect(status.notReadyBecause == "the node is stopping")
    }

    @Test func alarmOfCriticalProblemAppearsWhenTheProblemHasEnded() {
        problems.set([warning, Problem(.standalone, ["reason": "bad secret"])], for: .standalone)
        #expect(status.problemRows.map(\.0) == ["PROBLEM", "WARNING"])
        #expect(status.listedAlarms.map(\.description) == status.alarms && status.alarms.count == 1)
        problems.set([], for: .standalone)
        #expect(status.problemRows.map(\.0) == ["ALARM"])
    }

    @Test func doctorOmitsProblemsThatItsOwnChecksReport() {
        problems.set([warning, error], for: .node("test"))
        problems.record(Problem(.credentialsRevoked, ["names": "ci"]))
        let findings = ProblemFindings.findings(status, besides: [Finding("TLS", error)], site: "oslo")
        #expect(findings.map(\.code) == ["tls_certificate_expiring", "credentials_revoked"])
        #expect(findings.map(\.verdict) == [.warning, .bad])
        #expect(findings.first?.remedy == warning.remedy)
        #expect(findings.last?.remedy?.contains("edgenode site alarms oslo --seen") == true)
    }

    @Test func olderNodeIsReadFromTheReleasedFields() {
        var status = NodeStatus(
            version: "0.5.0", uptimeSeconds: 1, alarms: ["2030-01-31T12:00:00.000Z a bad disk"])
        status.store.notKeptBecause = "no space"
        status.keep = .init(inUse: 2, stored: 0, problems: ["one", "two"])
        status.checks = [.init(name: "bucket", summary: "unavailable", problem: "no answer")]
        #expect(
            status.problemRows.map { "\($0) \($1)" } == [
                "PROBLEM new content is passed through without caching: no space", "PROBLEM keep: one",
                "PROBLEM keep: two", "PROBLEM no answer", "ALARM 2030-01-31T12:00:00.000Z a bad disk",
            ])
        #expect(ProblemFindings.findings(status, besides: [.bad("disk", "full")], site: nil).count == 5)
    }
}
