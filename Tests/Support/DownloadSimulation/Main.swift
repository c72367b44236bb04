import Glibc
import Support

/// Runs the downloads of several nodes in virtual time (Tests/README.md, "The download simulation").
@main
struct DownloadSimulation {
    private static let usage = """
        usage: DownloadSimulation --seed NUMBER [--trace]
               DownloadSimulation --seeds FIRST LAST
               DownloadSimulation --names FIRST LAST [--trace] [MISTAKE]
        """

    static func main() throws {
        let words = Array(CommandLine.arguments.dropFirst())
        let numbers = words.compactMap { UInt64($0) }
        let seeds: ClosedRange<UInt64>
        switch (words.first, numbers.count) {
        case ("--seed", 1): seeds = numbers[0]...numbers[0]
        case ("--seeds", 2) where numbers[0] <= numbers[1]: seeds = numbers[0]...numbers[1]
        case ("--names", 2) where numbers[0] <= numbers[1]:
            exit(try runNames(numbers[0]...numbers[1], words: words) ? 0 : 1)
        default:
            print(usage)
            exit(2)
        }
        exit(try run(seeds, isTraced: words.contains("--trace")) ? 0 : 1)
    }

    /// Returns whether all promises about names hold.
    private static func runNames(_ seeds: ClosedRange<UInt64>, words: [String]) throws -> Bool {
        let scheduler = Scheduler()
        let mistake = words.compactMap(SimulatedName.Mistake.init).first
        var failedCount = 0
        for seed in seeds {
            let violations = try NameSimulation.run(
                NameScenario(seed: seed), with: mistake, on: scheduler, isTraced: words.contains("--trace"))
            for violation in violations { print("FAILED seed \(seed): \(violation)") }
            if !violations.isEmpty { failedCount += 1 }
        }
        print("\(seeds.count - failedCount) of \(seeds.count) seeds passed")
        return failedCount == 0
    }

    /// Returns whether all invariants hold.
    private static func run(_ seeds: ClosedRange<UInt64>, isTraced: Bool) throws -> Bool {
        let scheduler = Scheduler()
        var seedCounts: [Decisions.EventKind: Int] = [:]
        var failedCount = 0
        for seed in seeds {
            // After a crash, this is the last line.
            print("seed \(seed)")
            fflush(nil)
            let scenario = try Scenario(seed: seed)
            if isTraced { for line in scenario.lines { print(line) } }
            let (violations, events) = try Simulation.run(scenario, on: scheduler, isTraced: isTraced)
            for violation in violations { print("FAILED seed \(seed): \(violation)") }
            if !violations.isEmpty { failedCount += 1 }
            for event in events { seedCounts[event, default: 0] += 1 }
        }
        if seeds.count > 1 {
            for event in Decisions.EventKind.allCases {
                print(seedCounts[event].map { "event \(event): \($0) seeds" } ?? "MISSING event \(event)")
            }
        }
        print("\(seeds.count - failedCount) of \(seeds.count) seeds passed")
        return failedCount == 0
    }
}
