import Testing

@testable import ClientProxy

@Suite struct HostsEntriesTests {
    @Test(arguments: [
        "", "127.0.0.1 localhost", "127.0.0.1 localhost\r\n\n# comment\n", "10.0.0.1 hq # edgenode\n",
    ])
    func removingTheEntriesRestoresTheFile(original: String) {
        let addresses = ["registry.example": ["192.0.2.1", "2001:db8::1"], "hq.example": ["192.0.2.2"]]
        let changed = HostsEntries(parsing: HostsEntries(parsing: Array(original.utf8)).text(with: addresses))
        #expect(changed.own == addresses)
        #expect(changed.text(with: [:]) == Array(original.utf8))
    }

    @Test func namesOfOtherLinesAreTheUsers() {
        let text = "10.0.0.1\tRegistry.Example alias # other.example\n#10.0.0.2 off.example\n"
        #expect(HostsEntries(parsing: Array(text.utf8)).otherNames == ["registry.example", "alias"])
    }
}

@Suite struct CurrentAddressesTests {
    @Test(arguments: [
        ("nameserver 192.168.1.1\n", false), ("nameserver 127.0.0.53\n", false),
        ("#nameserver 127.0.0.1\n", false),
        ("search example\nnameserver\t127.0.0.1\n", true), ("nameserver ::1", true),
    ])
    func recognizesALocalServer(text: String, isLocal: Bool) {
        #expect(CurrentAddresses.usesLocalServer(text) == isLocal)
    }

    @Test func onlyAnAnswerOfTheDNSRemovesAnEntry() {
        func answer(_ reply: String) -> CurrentAddresses.Answer {
            CurrentAddresses.answer(inReply: Array(reply.utf8))
        }
        #expect(answer(#"{"error":"io.systemd.Resolve.DNSError","parameters":{"rcode":3}}"#) == .none)
        #expect(answer(#"{"error":"io.systemd.Resolve.DNSError","parameters":{"rcode":2}}"#) == .failed)
        #expect(answer(#"{"error":"io.systemd.Resolve.QueryTimedOut","parameters":{}}"#) == .failed)
        #expect(answer("{") == .failed)
    }
}

@Suite struct LookupScheduleTests {
    /// Returns the seconds of a week at which a lookup takes place. The first day is left out.
    private func lookups(
        of names: [String], outcome: LookupSchedule.Outcome, isUsed: (Int) -> Bool = { _ in false }
    ) -> [Int] {
        let start = ContinuousClock.now
        var schedule = LookupSchedule()
        var times: [Int] = []
        for second in stride(from: 0, to: 8 * 86400, by: 60) {
            let now = start + .seconds(second)
            if isUsed(second) { schedule.noteUse(at: now) }
            for name in schedule.takeDue(of: names, at: now) {
                schedule.record(outcome, for: name, at: now)
                if second >= 86400 { times.append(second) }
            }
        }
        return times
    }

    @Test(arguments: [["a"], ["a", "b", "c"]])
    func anIdleMachineAsksAboutFourTimesADay(names: [String]) {
        #expect((25...30).contains(lookups(of: names, outcome: .unchanged).count))
    }

    @Test(arguments: [LookupSchedule.Outcome.changed, .failed])
    func changingOrUnknownAddressesAreAskedForEveryFiveMinutes(outcome: LookupSchedule.Outcome) {
        #expect(lookups(of: ["a"], outcome: outcome).count == 7 * 288)
    }

    @Test func aUseCausesALookupAtOnce() {
        #expect(lookups(of: ["a"], outcome: .unchanged) { $0 == 300_000 }.contains(300_000))
    }

    @Test func constantUseCausesALookupEveryFiveMinutes() {
        #expect(lookups(of: ["a"], outcome: .unchanged) { _ in true }.count == 7 * 288)
    }
}
