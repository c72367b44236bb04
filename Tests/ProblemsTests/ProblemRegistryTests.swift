import FoundationEssentials
import Logging
import ProblemTestSupport
import Problems
import Synchronization
import Testing

@Suite("The registry of problems")
struct ProblemRegistryTests {
    private final class Clock: Sendable {
        private let seconds = Mutex(1000.0)

        var now: Date { Date(timeIntervalSince1970: seconds.withLock { $0 }) }
        func advance(by step: Double) { seconds.withLock { $0 += step } }
    }

    private let clock = Clock()
    private let registry: ProblemRegistry
    private let problems: ProblemReporter
    private let source = ProblemSource.node("test")

    init() {
        registry = ProblemRegistry { [clock] in clock.now }
        problems = registry.logger.problems
    }

    private func full(_ reason: String = "no space") -> Problem {
        Problem(.storeNotWritable, ["reason": reason])
    }

    @Test func keepsTheStartTimeUntilTheProblemEnds() {
        problems.set(full(), for: source)
        clock.advance(by: 60)
        problems.set(full("read-only"), for: source)
        #expect(registry.latest.problems.map(\.since) == [1000])
        #expect(registry.latest.problems.map(\.facts) == [["reason": "read-only"]])
        #expect(registry.changes.value == 1)

        problems.set([], for: source)
        #expect(registry.latest.problems.isEmpty)
        problems.set(full(), for: source)
        #expect(registry.latest.problems.map(\.since) == [1060])
    }

    @Test func listsAllSourcesWithTheMostSevereFirst() async {
        problems.set(Problem(.tlsCertificateExpiring, ["day": "2030-01-01"]), for: .node("a"))
        problems.set([full(), full("twice")], for: .node("b"))
        problems.set(Problem(.nodeStopping), for: .node("c"))
        #expect(
            await registry.codes() == ["node_stopping", "store_not_writable", "tls_certificate_expiring"])
        problems.set([], for: .node("b"))
        #expect(await registry.codes() == ["node_stopping", "tls_certificate_expiring"])
    }

    @Test func subjectsTellProblemsOfOneCodeApart() {
        func shared(_ key: String) -> Problem {
            Problem(.peerKeyShared, subject: key, ["addresses": "a and b"])
        }
        problems.set(shared("one"), for: source)
        clock.advance(by: 5)
        problems.set([shared("two"), shared("one")], for: source)
        #expect(registry.latest.problems.map(\.since) == [1000, 1005])
    }

    @Test func criticalProblemRaisesOneAlarmThatOutlastsIt() {
        problems.set(full(), for: .node("other"))
        for reason in ["first", "second"] {
            problems.set(Problem(.standalone, ["reason": reason]), for: source)
        }
        problems.set([], for: source)
        #expect(registry.latest.alarms.map(\.problem.facts) == [["reason": "first"]])
    }

    @Test func eventsAreAlarmsUntilAcknowledged() {
        for number in 0..<25 {
            problems.record(Problem(.credentialsRevoked, ["names": "\(number)"]))
            clock.advance(by: 1)
        }
        #expect(registry.latest.problems.isEmpty)
        #expect(registry.latest.alarms.map(\.problem.since) == (1005..<1025).map { $0 })
        registry.acknowledge { $0.time.timeIntervalSince1970 < 1024 }
        #expect(registry.latest.alarms.map(\.problem.facts) == [["names": "24"]])
    }

    @Test func probeRunsAtEachSnapshotUntilItIsReplaced() async {
        problems.watch(source) { [clock] in
            clock.now.timeIntervalSince1970 < 1010 ? [] : [Problem(.nodeStopping)]
        }
        #expect(await registry.codes() == [])
        clock.advance(by: 10)
        #expect(registry.latest.problems.isEmpty)
        #expect(await registry.codes() == ["node_stopping"])
        problems.watch(source) { [] }
        #expect(await registry.codes() == [])
    }

    @Test func restartedNodeInheritsOnlyTheAlarms() async {
        problems.set(Problem(.standalone, ["reason": "corrupt"]), for: source)
        let next = ProblemRegistry()
        next.restore(registry.latest.alarms)
        #expect(await next.codes() == [])
        #expect(next.latest.alarms.map(\.problem.code) == registry.latest.problems.map(\.code))
    }

    @Test func enrollmentSelectsTheRemedyOfPresentProblems() {
        problems.set(full(), for: source)
        registry.setEnrollment(.init(site: "oslo", node: "till"))
        #expect(registry.latest.problems.first?.remedy.contains("edgenode site doctor oslo") == true)
        registry.setEnrollment(nil)
        #expect(registry.latest.problems.first?.remedy == full().remedy)
    }
}
