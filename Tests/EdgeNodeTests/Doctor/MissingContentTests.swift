import HostedLog
import ProblemTestSupport
import Problems
import StatusReport
import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import Replication

@Suite("Missing hosted content")
struct MissingContentTests {
    private func content(missing: [String] = [], unavailable: [String] = []) -> [HostedHealth.Problem] {
        func entry(_ tag: String, _ condition: HostedHealth.Condition) -> HostedHealth.Problem {
            HostedHealth.Problem(
                key: .tag(repository: "site/app", tag), condition: condition, replicas: 0, wanted: 2)
        }
        return missing.map { entry($0, .missing) } + unavailable.map { entry($0, .unavailable) }
    }

    /// Returns the severity after each step, and the alarms that a registry has in the end.
    private func run(_ steps: [(unreadable: [HostedHealth.Problem], isPeriodic: Bool)]) -> (
        severities: [Problem.Severity?], alarms: [String?]
    ) {
        let registry = ProblemRegistry()
        var missing = MissingContent()
        var severities: [Problem.Severity?] = []
        for step in steps {
            let decision = missing.decide(step.unreadable, isPeriodic: step.isPeriodic)
            registry.logger.problems.set(decision.problem, for: .node("test"))
            if let alarm = decision.alarm { registry.logger.problems.record(alarm) }
            severities.append(registry.latest.problems.first?.severity)
        }
        return (severities, registry.latest.alarms.map { $0.problem.facts["names"] })
    }

    @Test func oneCheckAloneReportsNothing() {
        let result = run([(content(missing: ["a"]), true), ([], true)])
        #expect(result.severities == [nil, nil])
        #expect(result.alarms.isEmpty)
    }

    @Test func aReaderSeesItBeforeTheAlarm() {
        let lost = content(missing: ["a"])
        let result = run([(lost, false), (lost, true), (lost, true), (lost, true), ([], false)])
        #expect(result.severities == [.error, .error, .critical, .critical, nil])
        #expect(result.alarms == ["site/app:a"])
    }

    @Test func aRestartOfAPeerDoesNotRepeatTheAlarm() {
        let lost = content(missing: ["a"])
        let result = run([
            (lost, true), (lost, true), (content(unavailable: ["a"]), true), (lost, true), (lost, true),
        ])
        #expect(result.severities == [nil, .critical, nil, .error, .critical])
        #expect(result.alarms == ["site/app:a"])
    }

    @Test func eachFurtherNameRaisesAnAlarm() {
        let first = content(missing: ["a"])
        let both = content(missing: ["a", "b"])
        let result = run([(first, true), (first, true), (both, true), (both, true), (both, true)])
        #expect(result.alarms == ["site/app:a", "site/app:b"])
    }

    @Test func aViewerReadsOnlyTheNamesInItsStatus() {
        var status = HostedStatus(isKnown: true)
        status.missing = HostedStatus.List(
            total: 2, items: [.init(name: "site/open:1"), .init(name: "(private)")])
        let problems = [
            Problem(.hostedContentMissing, ["names": "site/open:1, site/secret:1"]),
            Problem(.hostedContentUnavailable, ["names": "site/secret:2"]),
        ]
        let names = status.naming(problems).map { $0.facts["names"] }
        #expect(names == ["site/open:1 and 1 more", "(private)"])
    }
}
