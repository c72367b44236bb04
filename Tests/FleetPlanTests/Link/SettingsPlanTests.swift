import FleetModel
import Foundation
import NodeConfig
import NodeTrust
import Support
import Testing

@testable import FleetPlan

@Suite struct SettingsPlanTests {
    private static let old = [SettingsLayer(origin: "site", values: ["log.level": "\"debug\""])]
    private static let new = [
        SettingsLayer(origin: "site", values: ["upstream.proxy": "\"http://proxy.test\""])
    ]
    private static let fixtures = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        .appendingPathComponent("../../Data/releases/distributed-settings").standardized

    private let start = ContinuousClock.now

    private func at(_ seconds: Int) -> ContinuousClock.Instant { start + .seconds(seconds) }

    /// The new settings have been on trial since `start`.
    private func onTrial() -> SettingsPlan {
        var saved = SavedSettings()
        saved.confirmed = Self.old
        var plan = SettingsPlan(saved, at: start)
        plan.begin(Self.new, at: start)
        return plan
    }

    private func next(_ plan: SettingsPlan, _ seconds: Int, offered: [SettingsLayer] = Self.new)
        -> SettingsPlan.Step
    {
        plan.next(offered: offered, interval: .seconds(30), at: at(seconds))
    }

    @Test func onlyAReportUnderTheNewSettingsConfirmsThem() {
        var plan = onTrial()
        plan.noteContact(with: SettingsLayer.digest(of: Self.old), at: at(1))
        #expect(next(plan, 20) == .wait(.seconds(100)) && next(plan, 120) == .revert)
        plan.noteContact(with: SettingsLayer.digest(of: Self.new), at: at(30))
        #expect(next(plan, 30) == .confirm)
        plan.confirm()
        #expect(next(plan, 30) == .wait(nil) && plan.saved.confirmed == Self.new && plan.saved.failure == nil)
    }

    @Test func aCrashEndsTheTrial() {
        let plan = SettingsPlan(onTrial().saved, at: at(10))
        #expect(plan.layers == Self.old && next(plan, 10) == .wait(.seconds(240)))
    }

    @Test func aFailedStartGivesUpTheProxyLastAndForgetsNothing() {
        var saved = SavedSettings()
        saved.confirmed = Self.old + Self.new
        var plan = SettingsPlan(saved, at: start)
        let retriesOtherErrors = plan.failStart("full", isInvalid: false, at: start)
        #expect(!retriesOtherErrors)
        for expected in [Self.new, []] {
            let retries = plan.failStart("invalid", isInvalid: true, at: start)
            #expect(retries && plan.layers == expected && plan.saved.confirmed == saved.confirmed)
            #expect(next(plan, 0, offered: saved.confirmed) == .wait(.seconds(240)))
        }
        let retriesAgain = plan.failStart("invalid", isInvalid: true, at: start)
        #expect(!retriesAgain)
        let restarted = SettingsPlan(plan.saved, at: start)
        #expect(
            restarted.layers == saved.confirmed && next(restarted, 0, offered: saved.confirmed) == .withdraw)
    }

    @Test func theProxyIsBypassedLessAndLessOften() {
        var bypass = ProxyBypass()
        let times = stride(from: 0, to: 3000, by: 60).filter {
            bypass.isDue(every: .seconds(120), at: at($0))
        }
        #expect(times == [0, 120, 360, 840, 1740, 2640])
    }

    @Test func badSettingsAreTriedLessAndLessOften() {
        var plan = onTrial()
        for pause in [240, 480, 960, 1920, 3840, 7680, 15360, 21600, 21600] {
            plan.fail("dead", at: start)
            plan.noteContact(with: SettingsLayer.digest(of: Self.old), at: at(1))
            #expect(next(plan, 0) == .wait(.seconds(pause)) && next(plan, pause) == .begin)
            plan.begin(Self.new, at: start)
        }
    }

    @Test func theEndOfAnOutageOrAnotherChangeCausesAnAttemptAtOnce() {
        var plan = onTrial()
        plan.fail("dead", at: start)
        #expect(next(plan, 1, offered: []) == .begin && next(plan, 1, offered: Self.old) == .withdraw)
        #expect(next(plan, 130) == .wait(.seconds(110)))
        plan.noteContact(with: SettingsLayer.digest(of: Self.old), at: at(130))
        #expect(next(plan, 130) == .begin)
    }

    @Test func theTimeoutFollowsTheIntervalAndGrows() {
        var plan = onTrial()
        #expect(
            [1, 10, 3600].map { plan.timeout(interval: .seconds($0)) } == [5, 40, 120].map { .seconds($0) })
        plan.begin(Self.new, at: start)
        #expect(plan.timeout(interval: .seconds(1)) == .seconds(10))
    }

    @Test func theReleasedFormatsOpen() throws {
        let saved = SavedSettings.read(in: Self.fixtures.path)
        #expect(saved.confirmed == Self.old && saved.rollouts?.values["bandwidth.rate"] == "\"8 Mbit/s\"")
        #expect(saved.failure?.digest == SettingsLayer.digest(of: Self.new) && saved.failure?.count == 2)
        var sections = ReportSections()
        sections[ReportSections.Tag(1)] = Array(
            try Data(contentsOf: Self.fixtures.appendingPathComponent("section")))
        let expected = SettingsReport(
            state: .reverted, digest: SettingsLayer.digest(of: Self.new), detail: "dead",
            overridden: ["log.level"])
        #expect(SettingsReport(in: sections) == expected)
    }

    @Test func aLongReportIsShortened() throws {
        var report = NodeReport(name: "node", site: SiteIdentity(name: "shop"), interval: .seconds(30))
        report.sections = ReportSections()
        report.settings = SettingsReport(
            state: .invalid, digest: 1, detail: String(repeating: "x", count: 2000),
            overridden: (0..<200).map { "section.key_\($0)" })
        #expect(try #require(report.sections?[ReportSections.Tag(1)]).count <= ReportSections.byteLimit)
        #expect(
            report.settings?.hasMoreOverridden == true && report.settings?.overridden.first == "section.key_0"
        )
    }
}
