import FleetModel
import Testing

@testable import FleetPlan

/// What a node does when its requests fail. The interval is 30 seconds.
@Suite struct LinkFailureTests {
    private let first = SimulatedLink.first

    @Test(
        arguments: [
            (.unreachable(""), false, [1, 2, 4, 8, 16, 32, 60, 60, 60, 60, 60], []),
            (.unknownPath("404"), true, [1, 2, 4, 8, 16, 32, 60, 60, 60, 60, 60], ["reports_not_routed"]),
            (
                .unknownPath("404"), false, [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 600],
                ["parent_takes_no_reports"]
            ),
            (.invalid("405"), false, [1, 2, 4, 8, 16, 30, 30], ["reports_not_routed"]),
            (.forbidden("403"), false, [30, 30, 30], ["parent_refuses_reports"]),
            (.unauthorized("401"), false, [30, 30, 30], ["parent_refuses_login"]),
        ] as [(UplinkFailure, Bool, [Double], [String])])
    func retriesBackOffAndALastingRefusalIsAProblem(
        failure: UplinkFailure, isEnrolled: Bool, delays: [Double], problems: [String]
    ) {
        var link = SimulatedLink(isEnrolled: isEnrolled)
        link.reportFailures[first] = failure
        link.profileFailure = "refused"
        link.run(seconds: delays.reduce(0, +))
        let times = link.times(of: .report)
        #expect(zip(times.dropFirst(), times).map { $0 - $1 } == delays)
        #expect(link.problems == problems)

        link.reportFailures = [:]
        link.run(seconds: 600)
        #expect(link.problems.isEmpty && link.plan.status.contacts[first] == .accepted)
    }

    @Test(arguments: [false, true])
    func aBrief404FromAParentThatHasRepliedIsAnOutage(isEnrolled: Bool) {
        var link = SimulatedLink.connected(isEnrolled: isEnrolled)
        link.reportFailures[first] = .unknownPath("404")
        link.announceNews()
        link.run(seconds: 0.5)
        #expect(link.plan.status.contacts[first] == .unreachable("404") && link.problems.isEmpty)
        link.reportFailures = [:]
        link.run(seconds: 1)
        #expect(link.log.map(\.kind) == [.report, .report, .poll])
    }

    @Test func aClientNodeWhoseLoginIsRefusedAsksItsProfileForTheCause() {
        var link = SimulatedLink()
        link.view.isClientNode = true
        link.reportFailures[first] = .unauthorized("401")
        link.profileFailure = "refused"
        link.run(seconds: 1)
        #expect(link.times(of: .profile(.download)) == [0])
        #expect(!link.problems.contains("parent_refuses_login"))
    }

    @Test func retriesStayFrequentWhileARolloutWaits() {
        var link = SimulatedLink()
        link.view.entries["till"] = NodeReport.Entry(serial: 1, RolloutProgress(.fetching))
        link.reportFailures[first] = .unreachable("")
        link.run(seconds: 40)
        #expect(link.times(of: .report) == [0, 1, 3, 7, 15, 25, 35])
    }

    @Test func a404ForAListIsAnOutageAndNoRejection() {
        var link = SimulatedLink.connected()
        link.reply.offers = ["till": 1]
        link.fetchedLists.failure = .unknownPath("404")
        link.announceNews()
        link.run(seconds: 7)
        #expect(link.times(of: .fetchLists) == [10, 11, 13, 17] && link.plan.status.rejections.isEmpty)
    }

    @Test func aListThatIsRefusedAfterThreeAcceptedReportsIsRejected() {
        var link = SimulatedLink.connected()
        link.reply.offers = ["till": 1]
        link.fetchedLists.failure = .unreachable("502")
        link.fetchedLists.refused["till"] = ListRejection(serial: 1, reason: "502")
        link.announceNews()
        link.run(seconds: 2)
        #expect(link.plan.status.rejections.isEmpty)
        link.run(seconds: 2)
        #expect(link.plan.status.rejections["till"]?.reason == "502")
    }

    @Test(arguments: [(true, 1, false), (true, 2, true), (false, 1, true)])
    func pollsGetHeadersOnlyIfAProxyNeedsThem(isUnknownPath: Bool, refusals: Int, needsHeaders: Bool) {
        var link = SimulatedLink()
        link.pollEndings = Array(repeating: .refused(isUnknownPath: isUnknownPath), count: refusals)
        link.run(seconds: 300)
        #expect(link.log.last { $0.kind == .poll }?.needsHeaders == needsHeaders)
    }

    @Test func aParentThatKeepsRefusingTicketsGetsAReportAtEveryInterval() {
        var link = SimulatedLink()
        link.pollEndings = Array(repeating: .answered(.unknown), count: 100)
        link.run(seconds: 100)
        #expect(link.times(of: .report).map { Int($0) } == [0, 0, 30, 60, 90])
    }

    // MARK: the profile

    @Test func aFailedDownloadOfTheProfileIsRepeatedLongBeforeTheNextInterval() {
        var link = SimulatedLink.connected(interval: .seconds(3600))
        link.profileFailure = "404"
        link.offer([])
        link.run(seconds: 1)
        #expect(link.problems == ["profile_not_applied"])
        link.profileFailure = nil
        link.run(seconds: 10)
        #expect(link.problems.isEmpty && link.view.profile?.hash == link.reply.profileHash)
    }

    @Test func duringAnOutageTheNodeLooksForANewAuthorityAndBypassesItsProxy() {
        var link = SimulatedLink()
        link.reportFailures[first] = .unreachable("")
        link.profileFailure = "unreachable"
        link.run(seconds: 1000)
        #expect(link.times(of: .profile(.checkAuthority)) == (1...8).map { Double($0 * 120) })
        #expect(link.times(of: .profile(.downloadWithoutProxy)) == [120, 240, 480, 960])
        #expect(link.problems.isEmpty)
    }

    enum Cause: CaseIterable { case refusedLogin, removal, profileOfOlderRelease, failedVerification }

    @Test(arguments: Cause.allCases)
    func anUnchangedProfileIsRequestedForOtherCauses(_ cause: Cause) {
        var link = SimulatedLink.connected()
        switch cause {
        case .refusedLogin: link.reportFailures[first] = .unauthorized("401")
        case .removal: link.view.profile?.isRemoved = true
        case .profileOfOlderRelease: link.view.profile?.lacksUnhashedFields = true
        case .failedVerification: link.send(.verificationFailed)
        }
        link.announceNews()
        link.run(seconds: 0)
        #expect(link.times(of: .profile(cause == .failedVerification ? .checkAuthority : .download)) == [10])
    }
}
