import Support
import Testing

@Suite struct SingleFlightTests {
    @Test func concurrentCallersShareOneExecution() async throws {
        let inFlight = SingleFlight<String, Int>()
        let gate = OneShot<Void>()
        let runs = OneShot<Void>()
        let results = try await withThrowingTaskGroup(of: (Int, Bool).self) { group in
            for _ in 0..<32 {
                group.addTask {
                    try await inFlight.run("key") {
                        #expect(runs.fulfil(()), "the work must start once")
                        try? await gate.value()
                        return 7
                    }
                }
            }
            // A caller that arrives after the work has ended would start it again.
            while inFlight.waiterCount < 32 { await Task.yield() }
            gate.fulfil(())
            return try await group.reduce(into: []) { $0.append($1) }
        }
        #expect(results.allSatisfy { $0.0 == 7 })
        #expect(results.count { !$0.1 } == 1)
        #expect(inFlight.count == 0)
    }

    @Test func cancelledCallerDoesNotCancelOthers() async throws {
        let inFlight = SingleFlight<String, Int>()
        let gate = OneShot<Void>()
        let started = OneShot<Void>()
        let first = Task {
            try await inFlight.run("key") {
                started.fulfil(())
                try? await gate.value()
                return 7
            }.0
        }
        try await started.value()
        let second = Task { try await inFlight.run("key") { 8 }.0 }
        first.cancel()
        await #expect(throws: CancellationError.self) { try await first.value }
        gate.fulfil(())
        // The second either joined the first's work or came after its end.
        let value = try await second.value
        #expect(value == 7 || value == 8)
    }

    @Test func waitingForAOneShotEndsInTime() async {
        let never = OneShot<Int>()
        await #expect(throws: OneShot<Int>.TimedOut.self) { try await never.value(within: .milliseconds(1)) }
        never.fulfil(1)
        #expect(!never.fulfil(2))
        #expect(never.current == 1)
    }
}
