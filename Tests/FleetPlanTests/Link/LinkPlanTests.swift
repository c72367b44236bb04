import FleetModel
import Problems
import Testing

@testable import FleetPlan

/// Reports, polls and standby. The interval is 30 seconds, so a poll lasts for 110.
@Suite struct LinkPlanTests {
    private let first = SimulatedLink.first
    private let second = SimulatedLink.second

    private func runDay(_ link: inout SimulatedLink) { link.run(seconds: 86_400, tick: .seconds(60)) }

    @Test(arguments: [[], [.warning("w")], [.error("e")]] as [[Problem]])
    func anIdleDayHasOnlyPollsAndHourlyReports(lasting: [Problem]) {
        var link = SimulatedLink.connected()
        link.setProblems(lasting)
        link.run(seconds: 600)
        link.clearLog()
        runDay(&link)
        #expect((23...24).contains(link.times(of: .report).count))
        #expect((785...790).contains(link.times(of: .poll).count))
        #expect(link.log.allSatisfy { $0.kind == .report || $0.kind == .poll })
        #expect((2...3).contains(link.log.count { $0.hasNamesInUse }))
    }

    @Test func withoutASessionTheNodeReportsAtEveryInterval() {
        var link = SimulatedLink(isEnrolled: false)
        link.reply.session = nil
        link.run(seconds: 329)
        let reports = link.log.filter { $0.kind == .report }
        #expect(reports.map(\.time) == (0...10).map { Double($0 * 30) })
        #expect(reports.map(\.hasNamesInUse) == (0...10).map { $0 < 6 || $0 == 10 })
        #expect(link.times(of: .poll).isEmpty)
    }

    enum Change: CaseIterable { case request, configuration, keptNames, relay, clock, result, news }

    @Test(arguments: Change.allCases)
    func anUrgentChangeEndsThePoll(_ change: Change) {
        var link = SimulatedLink.connected()
        switch change {
        case .request: link.send(.reportRequested)
        case .configuration: link.send(.configurationChanged)
        case .keptNames: link.view.keptNames = ["site/till:2"]
        case .relay: link.view.isRelay = true
        case .clock: link.view.clockOffset = 3600
        case .result: link.view.entries["till"] = NodeReport.Entry(serial: 1, RolloutProgress(.complete))
        case .news: link.announceNews()
        }
        link.run(seconds: 2)
        #expect(link.log.map(\.kind) == [.report, .poll])
    }

    @Test func aStaleSequenceNumberRepeatsTheReportAtALimitedRate() {
        var link = SimulatedLink()
        link.reply.sequence = 5
        link.run(seconds: 0.99)
        #expect(link.times(of: .report).count == 20 && link.times(of: .poll).isEmpty)
    }

    // MARK: problems

    @Test(arguments: [30, 145, 3600])
    func aProblemBeginsAtOnceAndEndsWithinHalfAMinute(interval: Int) {
        var link = SimulatedLink.connected(interval: .seconds(interval))
        link.setProblems([.error("a")])
        link.run(seconds: 1)
        #expect(link.reportedProblems == ["a"])
        link.setProblems([.error("a"), .error("b")])
        link.run(seconds: 1)
        #expect(link.reportedProblems == ["a", "b"])
        link.setProblems([.error("b")])
        link.run(seconds: 30)
        #expect(link.reportedProblems == ["b"])
        link.run(seconds: 2000)
        link.setProblems([])
        link.run(seconds: 1)
        #expect(link.reportedProblems.isEmpty)
    }

    @Test func aFlappingProblemCostsFewReportsAndDelaysNoOther() {
        var link = SimulatedLink.connected()
        for round in 0..<1440 {
            link.setProblems(round.isMultiple(of: 2) ? [.error("flapping")] : [])
            link.run(seconds: 60, tick: .seconds(60))
        }
        #expect((24...110).contains(link.times(of: .report).count))
        #expect(link.times(of: .poll).count < 950)
        link.setProblems([.error("other")])
        link.run(seconds: 1)
        #expect(link.reportedProblems == ["other"])
    }

    // MARK: neighbors and replicas

    private func hearNeighbor(_ link: inout SimulatedLink, state: UInt64 = 7) {
        let url = first.upstream?.base.description ?? ""
        link.view.neighborPolls[url] = NeighborPoll(state: state, named: link.now)
    }

    @Test func aNeighborsPollReplacesTheOwnForADay() {
        var link = SimulatedLink.connected()
        for _ in 0..<870 {
            hearNeighbor(&link)
            link.run(seconds: 100, tick: .seconds(60))
        }
        // The handover, and the daily counters.
        #expect(link.log.map(\.kind) == [.report, .report])
        #expect(link.plan.status.sessions.values.map(\.isPolled) == [false])
    }

    enum NeighborFault: CaseIterable { case stops, hasNews, doesNotName }

    @Test(arguments: NeighborFault.allCases)
    func aNodeReportsIfItsNeighborFails(_ fault: NeighborFault) {
        var link = SimulatedLink.connected()
        hearNeighbor(&link)
        link.run(seconds: 5)
        link.clearLog()
        switch fault {
        case .stops: link.view.neighborPolls = [:]
        case .hasNews: hearNeighbor(&link, state: 8)
        case .doesNotName: break
        }
        link.run(seconds: 115)
        #expect(link.times(of: .report) == [fault == .doesNotName ? 126 : 16])
        #expect(link.times(of: .poll).isEmpty == (fault == .doesNotName))
    }

    @Test func aReplicaIsPolledOnlyWhileTheFirstParentIsDown() {
        var link = SimulatedLink([first, second])
        link.reply.session?.isReplicated = true
        link.run(seconds: 10)
        link.clearLog()
        runDay(&link)
        #expect(link.log.filter { $0.uplink == second }.map(\.kind) == [.report])

        link.reportFailures[first] = .unreachable("down")
        link.announceNews()
        link.clearLog()
        link.run(seconds: 1)
        #expect(link.times(of: .poll, to: second).count == 1)

        link.reportFailures = [:]
        link.run(seconds: 60)
        link.clearLog()
        link.run(seconds: 600)
        #expect(link.log.allSatisfy { $0.uplink == first })
    }

    @Test(arguments: [.report, .fetchNames, .pollNames, .profile(.download)] as [SimulatedLink.Kind])
    func aHangingOperationStallsNothingElse(_ kind: SimulatedLink.Kind) {
        var link = SimulatedLink([first, second])
        link.hangs = { [second] in $0.kind == kind && $0.uplink != second }
        link.offer([])
        link.run(seconds: 600)
        #expect(link.times(of: kind).count <= 4 && link.times(of: .poll, to: second).count >= 6)
    }

    @Test func aRemovedUplinkIsForgotten() {
        var link = SimulatedLink([first, second])
        link.reportFailures[first] = .forbidden("403")
        link.run(seconds: 1)
        #expect(link.problems == ["parent_refuses_reports"])
        link.view.uplinks = [second]
        link.clearLog()
        link.run(seconds: 100)
        #expect(link.problems.isEmpty && link.times(of: .report, to: first).isEmpty)
        #expect(link.plan.status.contacts == [second: .accepted])
    }

    // MARK: names

    @Test func announcedNamesAreFetchedBeforeThePollAndOnlyAfterAChange() {
        var link = SimulatedLink.connected()
        link.announceNews()
        link.run(seconds: 1)
        link.reply.session?.configuration = 2
        link.announceNews()
        link.run(seconds: 1)
        #expect(link.log.map(\.kind) == [.report, .poll, .report, .fetchNames, .poll])
    }

    @Test(arguments: [(false, 60.0), (true, 10.0)])
    func namesArePolledWithoutReports(isBusy: Bool, pause: Double) {
        var link = SimulatedLink(isEnrolled: false)
        link.view.uplinks = []
        link.view.names.isBusy = isBusy
        link.run(seconds: pause * 2)
        #expect(link.times(of: .pollNames) == [0, pause, pause * 2])
    }

    // MARK: lists

    @Test(arguments: [(false, 10.0), (true, 40.0)])
    func listsWaitForTheProfileForALimitedTime(hangs: Bool, time: Double) {
        var link = SimulatedLink.connected()
        link.hangs = { hangs && $0.kind == .profile(.download) }
        link.reply.offers = ["till": 1]
        link.offer([])
        link.run(seconds: 40)
        #expect(link.times(of: .fetchLists) == [time])
    }

    @Test func aClientNodeHearsOfANewProfileRightAfterARelease() {
        var link = SimulatedLink.connected()
        link.view.isClientNode = true
        link.reply.offers = ["till": 1]
        link.announceNews()
        link.run(seconds: 1)
        #expect(link.times(of: .poll) == [10])

        link.offer([])
        link.run(seconds: 1)
        #expect(link.times(of: .profile(.download)) == [11])
    }

    @Test func aRejectedListIsRememberedForTenIntervals() {
        var link = SimulatedLink.connected()
        link.view.isRelay = true
        link.reply.offers = ["till": 1]
        link.fetchedLists.rejected["till"] = ListRejection(
            serial: 1, reason: "untrusted", untrustedSigner: "key")
        link.run(seconds: 299)
        #expect(link.problems == ["relayed_signer_untrusted"] && link.plan.status.rejections.count == 1)
        link.run(seconds: 3)
        #expect(link.problems.isEmpty && link.plan.status.rejections.isEmpty)
    }

    @Test(arguments: [(false, 6), (true, 1)])
    func aFailedReturnOfAListIsRepeatedUnlessItWasRefused(isRefused: Bool, attempts: Int) {
        var link = SimulatedLink.connected()
        link.view.lists = ["till": 3]
        link.reply.wanted = ["till"]
        link.failedReturns = ["till": isRefused]
        link.announceNews()
        link.run(seconds: 1500)
        #expect(link.times(of: .returnLists).count == attempts)
    }
}
