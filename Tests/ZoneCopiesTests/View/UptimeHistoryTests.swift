import Testing
import ZoneCopies

@Suite struct UptimeHistoryTests {
    /// - Parameter hours: the lengths of the runs, with an interruption before each.
    @Test(
        arguments: [
            ("a new node", [47], false),
            ("a server", [48], true),
            ("a server after a power cut", [48, 0], true),
            ("a server that was restarted ten times in a row", [48] + Array(repeating: 0, count: 10), true),
            ("a server that restarts every week", Array(repeating: 168, count: 10), true),
            ("a laptop", Array(repeating: 9, count: 100), false),
            ("a server that has begun to crash", [10_000] + Array(repeating: 2, count: 8), false),
            ("such a server after one good day", [48, 2, 2, 2, 24], false),
        ] as [(String, [Int], Bool)])
    func steadiness(_ machine: String, hours: [Int], isSteady: Bool) {
        var history = UptimeHistory()
        for run in hours {
            history.interrupt()
            history.run(seconds: run * 3600)
        }
        #expect(history.isSteady == isSteady, "\(machine)")
    }
}
