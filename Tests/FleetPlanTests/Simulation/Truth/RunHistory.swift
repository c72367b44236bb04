/// What a runner's program has really done.
struct RunHistory {
    enum Result { case running, succeeded, failed, postponed, interrupted }

    /// The builds of the last run, and its result.
    private(set) var last: (builds: BuildSet, result: Result)?
    /// Whether the program has ever succeeded or failed on this machine.
    private(set) var hasHadResult = false
    /// How often the program has started again after a failure.
    private(set) var retries = 0
    /// Whether an operator has asked for a retry since the last run failed.
    var isRetryOwed = false

    func hasSucceeded(with builds: BuildSet) -> Bool { last?.builds == builds && last?.result == .succeeded }
    func hasFailed(with builds: BuildSet) -> Bool { last?.builds == builds && last?.result == .failed }

    mutating func start(with builds: BuildSet) {
        if hasFailed(with: builds) { retries += 1 }
        isRetryOwed = false
        last = (builds, .running)
    }

    mutating func end(_ result: Result) {
        last?.result = result
        if result == .succeeded || result == .failed { hasHadResult = true }
    }
}
