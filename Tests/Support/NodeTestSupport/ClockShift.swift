import Foundation

/// Moves the wall clock of programs with scripts/cluster/clock.c. See "Dates" in Tests/README.md.
enum ClockShift {
    private static let offsetVariable = "CLOCK_BASE_OFFSET"

    /// The variables with which scripts/ahead.sh has shifted this process, if any.
    private static let inherited: [String: String] = {
        let environment = ProcessInfo.processInfo.environment
        guard environment[offsetVariable] != nil else { return [:] }
        return environment.filter { [offsetVariable, "LD_PRELOAD"].contains($0.key) }
    }()

    /// Whether the tests run under scripts/ahead.sh.
    static var isAhead: Bool { !inherited.isEmpty }

    /// Gives a program the clock of the test, unless the environment has a shift of its own.
    static func inheriting(_ environment: [String: String]) -> [String: String] {
        environment.merging(inherited) { own, _ in own }
    }

    /// Builds the library in `folder`, and returns the variables with which a clock shows `date` at this moment.
    static func variables(for date: Date, in folder: TemporaryDirectory) async throws -> [String: String] {
        let source = URL(filePath: #filePath).appending(path: "../../../../scripts/cluster/clock.c")
            .standardized
        let library = folder.path + "/clock.so"
        let built = try await TestProcess.run(
            "/usr/bin/gcc", ["-shared", "-fPIC", "-o", library, source.path])
        guard built.status == 0 else { throw BuildFailure(errors: built.errors) }
        let ownOffset = inherited[offsetVariable].flatMap { Int($0) } ?? 0
        return ["LD_PRELOAD": library, offsetVariable: "\(ownOffset + Int(date.timeIntervalSinceNow))"]
    }

    struct BuildFailure: Error {
        var errors: String
    }
}
