import FleetProblems
import Problems
import Testing

@testable import FleetModel

@Suite struct ProblemGroupTests {
    /// - Parameter nodes: the name and the problems of each node.
    private func site(
        _ name: String, _ nodes: KeyValuePairs<String, [Problem]>, alarms: [Problem] = [],
        state: FleetStatus.State = .problem, isEnrolled: Bool = false
    ) -> FleetStatus.Site {
        let nodes = nodes.map { node, problems in
            var health = NodeReport.Health()
            health.setProblems(problems, alarms: alarms, lastAlarm: nil)
            health = health.worded(for: isEnrolled ? Problem.SiteNode(site: name, node: node) : nil)
            return FleetStatus.Node(key: node, name: node, state: state, health: health)
        }
        var site = FleetStatus.Site(name: name, labels: [], state: state, nodes: nodes, rollouts: [:])
        site.enrolled = isEnrolled
        return site
    }

    private func problem(_ code: String, _ severity: Problem.Severity = .error, subject: String = "")
        -> Problem
    {
        Problem(code: code, severity: severity, subject: subject, facts: [:])
    }

    @Test func aSiteCannotChooseTheArgumentsOfTheHeadOfficesOwnAdvice() {
        let claim = Problem(.pullOutsideScope, ["pattern": "*"])
        let shown = site("shop", ["shop": [claim]], isEnrolled: true).nodes[0].health?.activeProblems
        #expect(shown?.map(\.code) == ["pull_outside_scope"])
        #expect(shown?.first?.description.contains("--allow") == false)
    }

    private func alarm(at time: Int64) -> Problem {
        var alarm = Problem(.unclassifiedAlarm, ["reason": "bad block"])
        alarm.since = time
        return alarm
    }

    private func members(_ groups: [ProblemGroup]) -> [String] {
        groups.map { $0.members.map(\.text).joined(separator: " ") }
    }

    @Test func theMostSevereCodeComesFirstAndThenTheOneWithMoreSites() {
        let sites = [
            site("a", ["n": [problem("slow", .warning), problem("rare")]]),
            site("b", ["n": [problem("slow", .warning), problem("usual")]]),
            site("c", ["x": [problem("slow", .warning)], "y": [problem("usual")]]),
            site("d", ["n": [problem("dead", .fatal)]]),
        ]
        let groups = ProblemGroup.problems(at: sites)
        #expect(members(groups) == ["d", "b c (y)", "a", "a b c (x)"])
        #expect(groups.allSatisfy { $0.variants.isEmpty })
        #expect(groups[3].text.hasPrefix("warning: slow; "))
    }

    @Test func sitesWithDifferentFactsAreVariantsOfOneGroup() throws {
        let sites = (0..<500).map { site("s\($0)", ["n": [problem("full", subject: "disk\(min($0, 498))")]]) }
        let groups = ProblemGroup.problems(at: sites)
        #expect(groups.map(\.members.count) == [500])
        let variants = try #require(groups.first).variants
        #expect(variants.count == 499)
        #expect(members(variants).prefix(2) == ["s498 s499", "s0"])
    }

    @Test func equalFactsShareALineAlthoughTheRemedyNamesTheSite() {
        let sites = [
            site("a", ["n": []], alarms: [alarm(at: 0)], state: .ok, isEnrolled: true),
            site("b", ["n": []], alarms: [alarm(at: 60)], state: .ok, isEnrolled: true),
        ]
        let remedy = "bad block; at the head office, run edgenode site logs"
        #expect(
            ProblemGroup.problems(at: sites).map(\.text) == ["alarm at 1970-01-01T00:01:00Z: \(remedy) SITE"])
        #expect(
            ProblemGroup.problems(at: [sites[0]]).map(\.text) == [
                "alarm at 1970-01-01T00:00:00Z: \(remedy) a"
            ])
        #expect(sites.alarmHint?.hasSuffix("site alarms SITE --seen") == true)
        #expect([sites[0]].alarmHint?.hasSuffix("site alarms a --seen") == true)

        let byHand = site("c", ["n": []], alarms: [alarm(at: 0)], state: .ok)
        #expect(members(ProblemGroup.problems(at: sites + [byHand]).flatMap(\.variants)) == ["a b", "c"])
        #expect([byHand].alarmHint == nil)
    }

    @Test func equalFailedPullsShareALine() {
        let pull = FailedPull(
            name: "app:1", reason: "", clients: 1, code: "pull_outside_scope", pattern: "oci/r/app")
        let sites = ["a", "b"].map { name in
            var site = self.site(name, ["n": []], state: .ok)
            site.nodes[0].health?.failedPulls = [pull.worded(for: Problem.SiteNode(site: name, node: "n"))]
            return site
        }
        let groups = ProblemGroup.failedPulls(at: sites)
        #expect(members(groups) == ["a b"])
        #expect(groups.first?.text.hasSuffix("edgenode site set SITE --allow oci/r/app") == true)
    }

    @Test func aCriticalProblemIsAnErrorOnlyWhileItLasts() {
        let critical = problem("broken", .critical)
        let during = site("a", ["n": [critical]], alarms: [critical])
        #expect(during.problems.map(\.severity) == [.critical])
        let after = site("a", ["n": []], alarms: [critical])
        #expect(after.problems.map(\.severity) == [.event])
        #expect(after.errorCount == 0)
    }

    @Test(
        arguments: [("the program exited with status 1: b", "a\nb"), ("the disk is full", nil)]
            as [(String, String?)])
    func aFailureHasTheOutputOnlyIfTheProgramCausedIt(detail: String, output: String?) {
        var failed = site("a1", [:])
        failed.rollouts["till"] = RolloutProgress(.failed, detail)
        failed.rollouts["till"]?.run = RunStatus(.failed, exitStatus: 1, output: "a\nb")
        #expect(ProblemGroup.failures(of: "till", at: [failed]).map(\.output) == [output])
    }

    @Test func anOfflineSiteHasNoCurrentProblem() {
        #expect(ProblemGroup.problems(at: [site("a1", ["n": [problem("full")]], state: .offline)]).isEmpty)
    }
}
