import FleetProblems
import Gossip
import Problems
import ServerTesting
import Testing

@testable import FleetModel

@Suite struct ReportedProblemsTests {
    private let key: NodeKey

    init() throws { key = try NodeKey.generate() }

    private func problem(
        _ code: String, _ severity: Problem.Severity = .error, subject: String = "", reason: String = "why",
        since: Int64 = FakeTime.seconds
    ) -> Problem {
        Problem(code: code, severity: severity, subject: subject, facts: ["reason": reason], since: since)
    }

    private func report(_ problems: [Problem], alarms: [Problem] = []) -> NodeReport {
        var report = NodeReport(name: "node", site: SiteIdentity(name: "shop"), interval: .seconds(30))
        report.sections = ReportSections()
        report.health.setProblems(problems, alarms: alarms, lastAlarm: alarms.last?.description)
        return report
    }

    private func received(_ report: NodeReport) throws -> SignedReport {
        let bytes = SignedReport(report, key: key).bytes
        #expect(bytes.count <= SignedReport.byteLimit)
        return try SignedReport(parsing: bytes)
    }

    /// Returns the status of a head office that has saved the report and loaded it again.
    private func status(_ report: NodeReport) throws -> FleetStatus {
        var table = FleetTable()
        _ = table.record(try received(report), now: 0)
        return try FleetTable(parsing: table.encoded).status(of: [], expecting: [], now: 0)
    }

    private func site(_ report: NodeReport) throws -> FleetStatus.Site {
        try #require(try status(report).sites.first)
    }

    @Test func everyProblemAndAlarmArrives() throws {
        let problems = (0..<12).map {
            problem("a", subject: "\($0)", reason: String(repeating: "é", count: 100))
        }
        let sent = report(problems, alarms: [problem("b", .event, since: 1), problem("b", .event, since: 2)])
        let health = try received(sent).report.health
        #expect(health.activeProblems == sent.health.activeProblems)
        #expect(health.alarmDetails == sent.health.alarmDetails)
    }

    @Test func aHealthyReportDoesNotGrow() {
        var older = report([])
        older.health = NodeReport.Health()
        #expect(SignedReport(report([]), key: key).bytes == SignedReport(older, key: key).bytes)
    }

    @Test func reasonsAreShortenedBeforeProblemsAreLeftOut() throws {
        let long = String(repeating: "é", count: 500)
        let problems = try site(report((0..<20).map { problem("a", subject: "\($0)", reason: long) }))
            .problems
        #expect(problems.count == 20)
        #expect(problems.allSatisfy { $0.problem.facts["reason"]?.hasPrefix("éé") == true })
    }

    @Test func aFloodOfOneCodeHidesNoOtherCode() throws {
        let flood = (0..<1000).map { problem("a", subject: "image-\($0)") }
        let alarms = (0..<20).map {
            problem("c", .event, reason: String(repeating: "x", count: 300), since: Int64($0))
        }
        let site = try site(report(flood + [problem("z", .warning)], alarms: alarms))
        #expect(
            Set(site.problems.map(\.problem.code)) == ["a", "z", "problems_omitted", "c", "alarms_omitted"])
        #expect(site.errorCount == 1000)
        #expect(site.nodes.first?.health?.alarmDetails?.last?.since == 19)
    }

    @Test func theLongestReportStillHasItsCodesAndItsSentence() throws {
        let long = String(repeating: "x", count: 4000)
        var report = report(
            (0..<8).map { problem("code_\($0)", subject: long) }, alarms: [problem("c", .event)])
        report.site.labels = (0..<16).map { "\($0 + 10)=" + long.prefix(60) }
        for number in 10..<Rollout.countLimit + 10 {
            let entry = NodeReport.Entry(serial: 1 << 53, RolloutProgress(.failed, long))
            report.rollouts["\(number)" + long.prefix(61)] = entry
        }
        let health = try received(report).report.health
        #expect(health.activeProblems?.map(\.code) == (0..<8).map { "code_\($0)" })
        #expect(health.alarmDetails?.map(\.code) == ["c"])
        #expect(health.problem != nil)
    }

    @Test(
        arguments: [(.warning, .ok), (.error, .problem), (.critical, .problem), (.fatal, .problem)]
            as [(Problem.Severity, FleetStatus.State)])
    func onlyErrorsChangeTheState(severity: Problem.Severity, state: FleetStatus.State) throws {
        let site = try site(report([problem("a", severity)], alarms: [problem("b", .critical)]))
        #expect(site.state == state)
        #expect(site.problems.map(\.severity) == [severity, .event])
    }

    @Test func theSentenceIsTheNewestOfTheMostSevereErrors() {
        let old = problem("a", since: 1)
        let new = problem("b", since: 2)
        let fatal = problem("c", .fatal, since: 0)
        let alarm = problem("d", .event)
        let ignored = [problem("e", .warning), Problem(.rolloutFailed, subject: "till", ["reason": "why"])]
        #expect(report([old, new], alarms: [alarm]).health.problem == new.description)
        let script = problem("client_script_outdated", since: 3)
        #expect(report([old, script]).health.problem == old.description)
        #expect(report([script]).health.problem == script.description)
        #expect(report([old, new, fatal]).health.problem == fatal.description)
        #expect(report(ignored, alarms: [alarm]).health.problem == alarm.description)
        #expect(report(ignored).health.problem == nil)
        #expect(report(ignored).health.activeProblems?.map(\.code) == ["e"])
    }

    @Test func theSentenceOfAnOlderNodeGetsACode() throws {
        var report = report([])
        report.health.problem = "the disk is full"
        #expect(try site(report).state == .problem)
        #expect(try site(report).problems.map(\.problem.code) == ["unclassified"])

        report.health.problem = "2027-01-02T03:04:05.678Z content is corrupt"
        #expect(try site(report).state == .ok)
        let line = try site(report).problems.first?.line
        #expect(line?.hasPrefix("alarm at 2027-01-02T03:04:05Z: content is corrupt; ") == true)
    }

    @Test func aMalformedListIsNotHealthy() throws {
        var report = report([])
        report.health.problem = "the disk is full"
        report.sections?[ReportSections.Tag(3)] = [1, 1, UInt8(ascii: "\""), 1, 0, 0, 0]
        #expect(try site(report).problems.map(\.problem.code) == ["unclassified"])
    }

    @Test func aLaterSeverityIsAnErrorAndControlCharactersAreEscaped() throws {
        let problems = try ReportedProblems.decode([1, 1, UInt8(ascii: "a"), 9, 0, 1, 0x1b, 0])
        #expect(problems.map(\.severity) == [.error])
        #expect(problems.map(\.subject) == ["\\u001b"])
    }

    @Test func anAnonymousCallerSeesNoFacts() throws {
        let secret = problem("a", subject: "secret", reason: "secret")
        let view = try status(report([secret], alarms: [problem("b", .event, reason: "secret")]))
            .hidingMessages(behind: "hidden")
        let health = try #require(view.sites.first?.nodes.first?.health)
        let problems = (health.activeProblems ?? []) + (health.alarmDetails ?? [])
        #expect(problems.map(\.description) == ["a; hidden", "b; hidden"])
        #expect(problems.allSatisfy { $0.facts.isEmpty && $0.subject.isEmpty })
        #expect(health.problem == "hidden")
    }
}
