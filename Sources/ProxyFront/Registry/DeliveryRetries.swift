import Logging
import OCI
import Problems
import PullThrough
import Support
import Synchronization

/// Requests the undelivered parts of a tag's new image again and again while an earlier build is served, and reports that
/// as a problem.
final class DeliveryRetries: Sendable {
    /// A tag whose new image is undelivered.
    struct Job: Sendable {
        /// The repository with the tag.
        let image: String
        let repository: Repository
        let parts: [FailedDeliveries.Part]
        /// Requests a part with the rights of the client that last pulled the tag, and records the outcome.
        let attempt: @Sendable (FailedDeliveries.Part) async -> Void
    }

    private static let firstPause = Duration.seconds(2)
    private static let longestPause = Duration.seconds(30)
    /// The requests of one pull, and concurrent pulls, cause one attempt.
    private static let shortestPause = Duration.seconds(1)
    /// How long a pull waits for an attempt after a recent failure, and after an older one, which says little about the
    /// present.
    private static let wait = (afterRecent: Duration.seconds(2), afterOlder: Duration.seconds(8))
    private static let problemSource = ProblemSource.node("undelivered images")

    private let failures: FailedDeliveries
    private let clock: any MonotonicClock
    private let logger: Logger
    private let attempts = SingleFlight<String, Bool>()
    /// The jobs by their image. A nil value is that of a job that has ended while its task is still pausing.
    private let jobs = Mutex<[String: Job?]>([:])
    private let started = AsyncStream<String>.makeStream()

    init(failures: FailedDeliveries, clock: any MonotonicClock, logger: Logger) {
        self.failures = failures
        self.clock = clock
        self.logger = logger
        logger.problems.watch(Self.problemSource) { [weak self] in self?.problems ?? [] }
    }

    private var problems: [Problem] {
        jobs.withLock { $0.values.compactMap(\.self) }.sorted { $0.image < $1.image }.compactMap { job in
            remaining(of: job).first.map {
                Problem(.newBuildUndelivered, subject: job.image, ["reason": $0.reason])
            }
        }
    }

    /// Returns the failures that have not ended, the latest first.
    func remaining(of job: Job) -> [FailedDeliveries.Failure] {
        let known = failures.all(in: job.repository)
        return job.parts.compactMap { known[$0] }.sorted { $0.latest > $1.latest }
    }

    /// Makes an attempt for a pull, so that it gets the new image as soon as the registry delivers again.
    func attemptSoon(_ job: Job) async {
        guard let age = remaining(of: job).first.map({ clock.now - $0.latest }), age >= Self.shortestPause
        else {
            return
        }
        await attempt(job, within: age < Self.longestPause * 2 ? Self.wait.afterRecent : Self.wait.afterOlder)
    }

    /// Starts the retries for a tag, or replaces their parts.
    func begin(_ job: Job) {
        let previous = jobs.withLock { $0.updateValue(job, forKey: job.image) }
        if previous == nil { started.continuation.yield(job.image) }
        logger.problems.set(problems, for: Self.problemSource)
    }

    func end(_ image: String) {
        let hasEnded = jobs.withLock { jobs in
            guard case .some(.some) = jobs[image] else { return false }
            jobs.updateValue(nil, forKey: image)
            return true
        }
        if hasEnded { logger.problems.set(problems, for: Self.problemSource) }
    }

    /// Runs the retries until the task is canceled.
    func run() async {
        await withDiscardingTaskGroup { group in
            for await image in started.stream { group.addTask { await self.retry(image) } }
        }
        // A job refers to the endpoint that owns this object.
        jobs.withLock { $0 = [:] }
    }

    private func retry(_ image: String) async {
        var pause = Self.firstPause
        while (try? await clock.sleep(for: pause)) != nil, let job = continuedJob(for: image) {
            await attempt(job, within: nil)
            logger.problems.set(problems, for: Self.problemSource)
            pause = min(pause * 2, Self.longestPause)
        }
    }

    /// Returns a job that needs another attempt, and removes any other.
    private func continuedJob(for image: String) -> Job? {
        jobs.withLock { jobs in
            if case let job?? = jobs[image], !remaining(of: job).isEmpty { return job }
            jobs.removeValue(forKey: image)
            return nil
        }
    }

    /// Requests one part after another, until one fails again.
    private func attempt(_ job: Job, within timeout: Duration?) async {
        _ = try? await attempts.value(for: job.image, within: timeout, clock: clock) {
            for failure in self.remaining(of: job) {
                await job.attempt(failure.part)
                guard let again = self.failures.all(in: job.repository)[failure.part] else { continue }
                // No client gets an earlier build any longer.
                if again.obstacle == .blocked { self.end(job.image) }
                return false
            }
            return true
        }
    }
}
