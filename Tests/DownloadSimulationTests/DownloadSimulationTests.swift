import Foundation
import ServerTesting
import Testing

/// The simulation takes over the executor of its process, so it runs as a program.
@Suite struct DownloadSimulationTests {
    static let seedCount = ProcessInfo.processInfo.environment["EDGENODE_SOAK"] == "1" ? 1000 : 200

    @Test func `the invariants hold, and every event of the planner occurs`() async throws {
        let products = URL(fileURLWithPath: CommandLine.arguments[0]).deletingLastPathComponent()
        let program = products.appendingPathComponent("DownloadSimulation").path
        let (status, output) = try await runProgram(program, ["--seeds", "1", "\(Self.seedCount)"])
        let lines = String(decoding: output, as: UTF8.self).split(separator: "\n")
        for line in lines where line.hasPrefix("FAILED") || line.hasPrefix("MISSING") {
            Issue.record("\(line)")
        }
        #expect(
            status == 0,
            "the last line is \"\(lines.last ?? "")\"; repeat a seed with \(program) --seed N --trace")
    }
}
