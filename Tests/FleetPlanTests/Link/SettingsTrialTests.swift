import FleetModel
import NodeConfig
import NodeTrust
import Testing

@testable import FleetPlan

/// A change of settings, from the end of the poll to the report of its result.
@Suite struct SettingsTrialTests {
    private let settings = [
        SettingsLayer(origin: "site", values: ["upstream.proxy": "\"http://proxy.test\""])
    ]
    private var link = SimulatedLink.connected()

    private var steps: [SimulatedLink.Kind] {
        link.log.map(\.kind).filter { ![.poll, .fetchNames, .report].contains($0) }
    }

    @Test mutating func newSettingsAreRecordedProbedAppliedAndConfirmed() {
        link.offer(settings)
        link.run(seconds: 1)
        #expect(
            steps == [
                .profile(.download), .profile(.apply), .saveSettings, .probeSettings, .applySettings,
                .saveSettings,
            ])
        #expect(link.reported?.settings?.state == .applied && link.plan.settings.saved.confirmed == settings)
        #expect(link.times(of: .report).count <= 4)
    }

    @Test mutating func aFailedProbeAppliesNothingAndIsRepeated() {
        link.probeFailure = "dead"
        link.offer(settings)
        link.run(seconds: 800)
        #expect(link.times(of: .probeSettings) == [10, 250, 730] && link.times(of: .applySettings).isEmpty)
        #expect(link.reported?.settings?.state == .reverted && link.problems == ["settings_reverted"])

        link.offer([])
        link.run(seconds: 1)
        #expect(link.reported?.settings?.state == .applied && link.problems.isEmpty)
    }

    @Test mutating func settingsThatCutTheLinkAreRestoredAfterTheTimeout() {
        link.hangs = { $0.kind == .report && $0.time > 10 }
        link.offer(settings)
        link.run(seconds: 119)
        #expect(link.view.settings.active == settings && link.plan.status.settings?.state == .onTrial)
        link.run(seconds: 1)
        #expect(link.view.settings.active.isEmpty && link.problems == ["settings_reverted"])
    }

    @Test mutating func aKeyThatIsReadAtStartupRestartsTheNodeWithTheTrial() {
        link.needsRestart = true
        link.offer(settings)
        link.run(seconds: 300)
        #expect(steps.suffix(2) == [.applySettings, .restart] && link.plan.settings.layers == settings)
    }

    @Test mutating func aNodeWithoutReportsConfirmsWithASecondProbe() {
        link.view.uplinks = []
        link.view.settings.sendsReports = false
        link.view.settings.offered = settings
        link.send(.configurationChanged)
        link.run(seconds: 1)
        #expect(steps == [.saveSettings, .probeSettings, .applySettings, .probeSettings, .saveSettings])
        #expect(link.plan.settings.saved.confirmed == settings)
    }

    @Test(arguments: [SettingsReport.State.refused, .invalid])
    mutating func settingsThatTheNodeCannotTakeAreNotTried(_ state: SettingsReport.State) {
        link.view.settings.acceptsSettings = state != .refused
        link.view.settings.rollouts = SettingsLayer(origin: "rollouts", values: ["bandwidth.rate": "1"])
        link.view.settings.candidate.lostKeys = ["bandwidth.rate"]
        link.view.settings.candidate.defect = "conflict"
        link.offer(settings)
        link.run(seconds: 300)
        #expect(link.times(of: .probeSettings).isEmpty && link.reported?.settings?.state == state)
        #expect(link.problems == (state == .invalid ? ["settings_invalid"] : []))
    }
}
