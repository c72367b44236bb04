import Testing

@testable import FleetModel

@Suite struct ProblemGroupTests {
    /// - Parameter nodes: the name and the problem of each node.
    private func site(
        _ name: String, _ nodes: KeyValuePairs<String, String>, state: FleetStatus.State = .problem
    )
        -> FleetStatus.Site
    {
        let nodes = nodes.map { name, problem in
            var health = NodeReport.Health()
            health.problem = problem.isEmpty ? nil : problem
            return FleetStatus.Node(key: name, name: name, state: .problem, health: health)
        }
        return FleetStatus.Site(name: name, labels: [], state: state, nodes: nodes, rollouts: [:])
    }

    private func lines(_ sites: FleetStatus.Site...) -> [String] {
        ProblemGroup.problems(at: sites).map {
            "\($0.members.map(\.text).joined(separator: " ")) | \($0.text)"
        }
    }

    @Test func messagesThatDifferOnlyInNamesAreOneGroup() {
        #expect(
            lines(
                site("a1", ["a1": "no route from a1."]), site("b1", ["box": "no route from box."]),
                site("c1", ["x": "", "y": "no route from c1."])) == [
                    "a1 b1 (box) c1 (y) | no route from NAME."
                ])
    }

    @Test func theLargestGroupComesFirstAndOneSiteKeepsItsWords() {
        #expect(
            lines(
                site("a1", ["n": "a1 is slow"]), site("b1", ["n": "disk full"]),
                site("c1", ["n": "disk full"]))
                == ["b1 c1 | disk full", "a1 | a1 is slow"])
        #expect(lines(site("a1", ["x": "full", "y": "full"])) == ["a1 | x: full", "a1 | y: full"])
    }

    @Test func onlyWholeWordsAreNames() {
        #expect(
            lines(site("s1", ["n": "cannot reach s12"]), site("s2", ["n": "cannot reach s22"])).count == 2)
        #expect(
            lines(
                site("s1", ["edgenode": "run edgenode on s1 é."]), site("s2", ["n": "run edgenode on s2 é."]))
                == ["s1 s2 | run edgenode on NAME é."])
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
        #expect(lines(site("a1", ["n": "disk full"], state: .offline)).isEmpty)
    }
}
