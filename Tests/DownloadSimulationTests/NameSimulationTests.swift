import Foundation
import ServerTesting
import Testing

@Suite struct NameSimulationTests {
    static let seedCount = ProcessInfo.processInfo.environment["EDGENODE_SOAK"] == "1" ? 3000 : 150

    private func run(_ arguments: [String]) async throws -> (status: Int32, failures: [Substring]) {
        let products = URL(fileURLWithPath: CommandLine.arguments[0]).deletingLastPathComponent()
        let program = products.appendingPathComponent("DownloadSimulation").path
        let (status, output) = try await runProgram(program, ["--names", "1"] + arguments)
        return (
            status,
            String(decoding: output, as: UTF8.self).split(separator: "\n").filter { $0.hasPrefix("FAILED") }
        )
    }

    @Test func `an upstream that answers in time wins, and a cached name is served in time otherwise`()
        async throws
    {
        let (status, failures) = try await run(["\(Self.seedCount)"])
        #expect(failures == [])
        #expect(status == 0, "repeat a seed with DownloadSimulation --names N N --trace")
    }

    @Test(arguments: [
        ("impatient", "the upstream answers in time"), ("deaf", "the limit is"),
        ("stubborn", "the upstream refuses"),
        ("shortsighted", "the upstream answers in time"),
    ])
    func `a planted mistake breaks its promise`(mistake: String, promise: String) async throws {
        #expect(try await run(["40", mistake]).failures.contains { $0.contains(promise) })
    }
}
