import Testing

@testable import ClientProxy

private let own = "own.test"
private let (ghcr, quay) = ("ghcr.io", "quay.io")
private let (old, new) = (["192.0.2.1"], ["192.0.2.2"])
private let placeholder = [HostsPlan.placeholder]

/// A `HostsPlan` with a clock and a DNS.
private struct Machine {
    struct Server {
        var answer = HostsPlan.Answer.addresses(old)
        var delay = Duration.milliseconds(200)

        static let silent = Server(answer: .failed, delay: .seconds(10))
    }

    var plan: HostsPlan
    var now = ContinuousClock.now
    var server = Server()
    var serversByName: [String: Server] = [:]
    var isReportingOutage = false
    var lookups = 0
    private var running: [(lookup: HostsPlan.Lookup, server: Server)] = []

    var entries: [String: [String]] { plan.entries(at: now) }

    init(expected: [String] = [own], saved: [String: [String]] = [:]) {
        plan = HostsPlan(addresses: saved, at: now)
        plan.configure(expected: expected, others: [ghcr, quay])
    }

    /// A machine that has been idle for an hour.
    static func idle(expected: [String] = [own]) -> Machine {
        var machine = Machine(expected: expected)
        machine.run(for: 3600, step: .seconds(5))
        machine.lookups = 0
        return machine
    }

    /// - Returns: whether there has been an entry after any step.
    @discardableResult
    mutating func run(for seconds: Double, step: Duration = .milliseconds(100)) -> Bool {
        let end = now + .seconds(seconds)
        var hadEntries = false
        while now < end {
            if isReportingOutage { plan.reportOutage(at: now) }
            for lookup in plan.takeLookups(at: now) {
                lookups += 1
                running.append((lookup, serversByName[lookup.name] ?? server))
            }
            now += step
            for (lookup, server) in running where lookup.start + server.delay <= now {
                plan.record(server.answer, to: lookup, at: lookup.start + server.delay)
            }
            running.removeAll { [now] in $0.lookup.start + $0.server.delay <= now }
            hadEntries = hadEntries || !entries.isEmpty
        }
        return hadEntries
    }

    mutating func pull() { plan.startPull(at: now) }

    /// Lets a pull find the DNS silent, until all names have timed out.
    mutating func enterOutage() {
        server = .silent
        pull()
        run(for: 25)
    }
}

@Suite struct HostsPlanTests {
    @Test(arguments: [[own], [own, "b.test", "c.test"]])
    func anIdleMachineHasNoEntriesAndAsksTwiceADay(expected: [String]) {
        var machine = Machine.idle(expected: expected)
        let hadEntries = machine.run(for: 6 * 86400, step: .seconds(60))
        #expect(!hadEntries)
        #expect(machine.lookups == 12)
    }

    @Test func anIdleMachineWithoutDNSHasNoEntriesAndBacksOff() {
        var machine = Machine.idle()
        machine.server = .silent
        let hadEntries = machine.run(for: 7 * 86400, step: .seconds(60))
        #expect(!hadEntries)
        #expect(machine.lookups < 30)
    }

    @Test func onlyDockerHubStays() {
        #expect(Machine.idle(expected: [own, "docker.io"]).entries == ["docker.io": old])
    }

    @Test(arguments: [
        (HostsPlan.Answer.addresses(old), [own: old]), (.addresses(new), [own: new]), (.addresses([]), [:]),
        (.unsuitable, [:]), (.failed, [:]),
    ])
    func aPullGetsTheLastAddressesUntilTheDNSResponds(answer: HostsPlan.Answer, held: [String: [String]]) {
        var machine = Machine.idle()
        machine.server.answer = answer
        machine.pull()
        #expect(machine.entries == [own: old])
        #expect(machine.plan.awaitsConfirmation(at: machine.now))
        machine.run(for: 0.3)
        #expect(machine.entries == held)
        #expect(!machine.plan.awaitsConfirmation(at: machine.now))
        machine.run(for: 2)
        #expect(machine.entries.isEmpty)
        #expect(machine.lookups == 1)
    }

    @Test func confirmedEntriesEndWithTheCommand() {
        var machine = Machine.idle()
        machine.pull()
        machine.run(for: 0.3)
        machine.plan.endPull()
        #expect(machine.entries.isEmpty)
    }

    @Test func aUsedRegistryIsCoveredAfterAReboot() {
        var machine = Machine.idle()
        machine.plan.noteUse(of: ghcr, at: machine.now)
        machine.plan.noteUse(of: "other.test", at: machine.now)
        machine.run(for: 1)
        var rebooted = Machine(saved: machine.plan.addresses)
        #expect(rebooted.entries.isEmpty)
        rebooted.pull()
        #expect(rebooted.entries == [own: old, ghcr: old])
    }

    @Test func aReportedOutageCoversAllRegistriesWithoutAPull() {
        var machine = Machine.idle()
        machine.server = .silent
        machine.isReportingOutage = true
        machine.run(for: 11.6)
        #expect(machine.entries == [own: old, ghcr: placeholder, quay: placeholder])
    }

    @Test func withPodmanPlaceholdersExistOnlyAfterAPull() {
        var machine = Machine.idle()
        machine.plan.hasPodman = true
        machine.server = .silent
        machine.isReportingOutage = true
        machine.run(for: 1.1)
        #expect(machine.entries == [own: old])
        machine.run(for: 10.5)
        #expect(machine.entries == [own: old])
        machine.pull()
        #expect(machine.entries == [own: old, ghcr: placeholder, quay: placeholder])
        machine.run(for: 31)
        #expect(machine.entries == [own: old])
    }

    @Test(arguments: [false, true])
    func aLongOutageLeavesAnIdleMachineQuietUntilAPull(isIntermittent: Bool) {
        var machine = Machine.idle()
        machine.server = .silent
        for hour in 0..<72 {
            if hour == 48 { machine.lookups = 0 }
            machine.isReportingOutage = true
            machine.run(for: 60, step: .seconds(5))
            machine.isReportingOutage = !isIntermittent
            machine.run(for: 3540, step: .seconds(5))
            #expect(machine.entries.isEmpty)
        }
        #expect(machine.lookups <= 12)
        machine.isReportingOutage = true
        machine.run(for: 15)
        machine.pull()
        #expect(machine.entries == [own: old, ghcr: placeholder, quay: placeholder])
        machine.server = Machine.Server()
        machine.run(for: 2.5)
        #expect(machine.entries.isEmpty)
    }

    @Test func anAPIClientHasItsEntriesForTheWholeOutage() {
        var machine = Machine.idle()
        machine.plan.noteUse(of: ghcr, at: machine.now)
        machine.run(for: 3600, step: .seconds(1))
        machine.server = .silent
        machine.isReportingOutage = true
        machine.run(for: 3600, step: .seconds(1))
        #expect(machine.entries == [own: old, ghcr: old, quay: placeholder])
        machine.run(for: 86400, step: .seconds(5))
        #expect(machine.entries.isEmpty)
    }

    @Test func aMissingNameGetsAPlaceholderOnlyWhileTheDNSIsSilent() {
        var machine = Machine()
        machine.server.answer = .addresses([])
        machine.run(for: 1)
        machine.pull()
        #expect(machine.entries.isEmpty)
        let hadEntries = machine.run(for: 3)
        #expect(!hadEntries)
        machine.server = .silent
        machine.pull()
        machine.run(for: 1.1)
        #expect(machine.entries == [own: placeholder])
    }

    enum Sign: CaseIterable { case none, rollout, outage, failedLookup, boot }

    @Test(arguments: Sign.allCases)
    func aDockerWithoutProxyGetsUnconfirmedEntriesOnlyForAReason(sign: Sign) {
        var machine = sign == .boot ? Machine(saved: [own: old]) : Machine.idle()
        machine.plan.configure(
            expected: [own], others: [ghcr, quay], immediate: sign == .rollout ? [own] : [])
        if sign == .outage { machine.plan.reportOutage(at: machine.now) }
        if sign == .failedLookup {
            machine.server.answer = .failed
            machine.pull()
            machine.run(for: 3)
        }
        machine.pull()
        #expect(machine.entries == (sign == .none ? [:] : [own: old]))
        machine.server = .silent
        machine.run(for: 1.1)
        #expect(machine.entries == [own: old])
    }

    @Test func aReportedOutageWithWorkingDNSCostsFewLookups() {
        var machine = Machine.idle()
        machine.isReportingOutage = true
        let hadEntries = machine.run(for: 86400, step: .seconds(5))
        #expect(!hadEntries)
        #expect((2...24).contains(machine.lookups))
    }

    @Test func aSlowDNSCausesNoPlaceholder() {
        var machine = Machine.idle()
        machine.server.delay = .seconds(5)
        machine.isReportingOutage = true
        for _ in 1...30 {
            machine.run(for: 0.5)
            #expect(!machine.entries.values.contains(placeholder))
        }
        #expect(machine.entries.isEmpty)
        #expect(machine.lookups <= 5)
    }

    @Test(arguments: [HostsPlan.Answer.addresses(new), .addresses([]), .failed], [0, 1, 2, 60])
    func entriesGoWithinSecondsOfAnyResponse(answer: HostsPlan.Answer, laterSeconds: Double) {
        var machine = Machine.idle()
        machine.enterOutage()
        machine.run(for: laterSeconds)
        #expect(machine.entries.count == 3)
        machine.server = Machine.Server(answer: answer)
        machine.run(for: 3.5)
        let hadEntries = machine.run(for: 60)
        #expect(!hadEntries)
    }

    @Test func aLongTimeoutOfTheResolverDoesNotKeepTheEntries() {
        var machine = Machine.idle(expected: [own, "b.test", "c.test"])
        machine.server = Machine.Server(answer: .failed, delay: .seconds(150))
        machine.pull()
        machine.run(for: 20)
        #expect(machine.entries.count == 3)
        machine.server = Machine.Server()
        machine.run(for: 3.5)
        let hadEntries = machine.run(for: 200)
        #expect(!hadEntries)
    }

    @Test(arguments: [own, ghcr])
    func onlyTheSilentNameOfASplitDNSKeepsItsEntry(silent: String) {
        var machine = Machine.idle()
        machine.enterOutage()
        machine.server = Machine.Server()
        machine.serversByName[silent] = .silent
        machine.run(for: 7)
        #expect(Set(machine.entries.keys).isSubset(of: [silent]))
        machine.run(for: 30)
        #expect(Array(machine.entries.keys) == [silent])
    }

    @Test func anOutageWithoutDemandEndsItsEntriesAndProbes() {
        var machine = Machine.idle()
        machine.enterOutage()
        machine.run(for: 600, step: .seconds(1))
        #expect(machine.entries.isEmpty)
        machine.lookups = 0
        machine.run(for: 3600, step: .seconds(5))
        #expect(machine.lookups <= 12)
        machine.pull()
        #expect(machine.entries == [own: old])
    }
}
