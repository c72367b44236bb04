import FleetProblems
import HostingProblems
import Problems
import Testing

@Suite("The wording of problems")
struct ProblemWordingTests {
    @Test(arguments: [
        ("{name} is full", ["name": "sda"], "sda is full"),
        ("{name} is full", [:], "NAME is full"),
        ("{count:client} failed", ["count": "1"], "1 client failed"),
        ("{count:client} failed", ["count": "3"], "3 clients failed"),
        ("run rm {name:shell}", ["name": "a; b"], "run rm 'a; b'"),
        ("{first} and {second}", ["first": "{second}", "second": "}"], "{second} and }"),
    ])
    func fillsPlaceholders(pattern: String, facts: [String: String], expected: String) {
        #expect(MessageTemplate(stringLiteral: pattern).filled(with: facts) == expected)
    }

    @Test func enrolledNodeGetsTheRemedyAtTheHeadOffice() {
        let node = Problem.SiteNode(site: "oslo", node: "till 1")
        let problem = Problem(.standaloneWrongKey, ["reason": "another key"])
        #expect("\(problem)" == "the node is running standalone: another key; \(problem.remedy)")
        #expect(problem.worded(for: node).remedy.contains("edgenode site replace oslo --node 'till 1'"))
        #expect(Problem(.nodeStopping).worded(for: node) == Problem(.nodeStopping))
    }

    @Test func codeOfLaterReleaseShowsItsFacts() {
        let problem = Problem(code: "fan_stopped", severity: .error, subject: "cpu", facts: ["speed": "0"])
        #expect(problem.text == "fan_stopped, speed: 0, subject: cpu")
        #expect(!problem.remedy.isEmpty)
        #expect(problem.hidingFacts(behind: "hidden").description == "fan_stopped; hidden")
    }

    @Test(
        arguments: (ProblemCatalog.ofCache + HostingProblems.sections + FleetProblems.sections).flatMap(
            \.codes
        ).map(\.name))
    func hidesTheFactsOfEveryPrivateCode(name: String) throws {
        let code = try #require(ProblemCatalog.code(named: name))
        let names = code.text.factNames.union(code.remedy.factNames)
        let facts = Dictionary(uniqueKeysWithValues: names.map { ($0, "~private~") })
        let problem = Problem(code, subject: "~private~", facts)
        let hidden = problem.hidingFacts(behind: "hidden")
        #expect(!problem.remedy.isEmpty)
        #expect((hidden == problem) == code.isPublic)
        if !code.isPublic {
            #expect(hidden.description == "\(code.summary); hidden")
            #expect(hidden.subject.isEmpty && hidden.facts.isEmpty)
        }
    }
}
