import Foundation

/// Returns the seeds of a randomized test and prints them. `EDGENODE_HOSTED_SEED` repeats one of them.
/// - Parameter count: the number of seeds. `make soak` uses 100 times as many, from a random start.
func seeds(_ count: UInt64, for test: String = #function) -> ClosedRange<UInt64> {
    let environment = ProcessInfo.processInfo.environment
    var range = 1...count
    if let seed = environment["EDGENODE_HOSTED_SEED"].flatMap({ UInt64($0) }) {
        range = seed...seed
    } else if environment["EDGENODE_SOAK"] == "1" {
        let first = UInt64.random(in: 0..<1 << 40)
        range = first...first + 100 * count - 1
    }
    print("\(test): seeds \(range)")
    return range
}
