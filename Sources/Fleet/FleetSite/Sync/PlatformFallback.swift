import FleetModel
import OCI
import PullThrough

/// Runs the attempts for one revision so that the platforms of clients cannot fail it or undo its completion, since any
/// device can add a platform (Sources/Node/clients.md).
struct PlatformFallback {
    struct Result {
        var progress: RolloutProgress
        var failureKind: FailureKind
        var hasNewLimits: Bool
    }

    /// Runs one attempt. A quiet one reports no progress.
    typealias Attempt = ([Platform], _ isQuiet: Bool) async throws(CancellationError) -> Result

    /// How often a new revision tries a platform whose source is unavailable, before it goes on without it.
    private let attemptLimit: Int
    /// Why each platform is missing from the last result.
    private(set) var omitted: [String: String] = [:]
    /// The platforms with which the revision is complete.
    private var complete: [Platform]?
    private var failures = 0

    init(attemptLimit: Int = 3) { self.attemptLimit = attemptLimit }

    /// - Parameters:
    ///   - configured: the platforms of the configuration.
    ///   - added: those of clients, in the order of their precedence.
    ///   - isActive: whether the revision is installed already, so that it has nothing to wait for.
    mutating func run(configured: [Platform], added: [Platform], isActive: Bool, _ attempt: Attempt)
        async throws(CancellationError) -> Result
    {
        omitted = [:]
        let had = complete.map { complete in added.filter(complete.contains) }
        var platforms = had ?? added
        var result = try await attempt(configured + platforms, false)
        failures = result.progress.state == .failed ? failures + 1 : 0
        var fewer = platforms
        var last = result
        while isStuck(last, isActive: isActive), !fewer.isEmpty {
            let dropped = fewer.removeLast()
            omitted["\(dropped)"] = last.reason
            last = try await attempt(configured + fewer, false)
            // Otherwise the first failure stands. An image may have none but the clients' platforms.
            if last.progress.state != .failed { (platforms, result) = (fewer, last) }
        }
        guard result.progress.state == .complete else {
            (complete, omitted) = (nil, [:])
            return result
        }
        for platform in added where !platforms.contains(platform) && omitted["\(platform)"] == nil {
            let wider = try await attempt(configured + platforms + [platform], true)
            if wider.progress.state == .complete {
                platforms.append(platform)
                result = wider
            } else {
                omitted["\(platform)"] = wider.reason
            }
        }
        complete = platforms
        return result
    }

    private func isStuck(_ result: Result, isActive: Bool) -> Bool {
        guard !result.hasNewLimits else { return false }
        if isActive { return [.failed, .waiting].contains(result.progress.state) }
        // After a short outage, the clients are better off with the previous revision than with none for their platform.
        return result.progress.state == .failed
            && (result.failureKind != .unavailable || failures >= attemptLimit)
    }
}

extension PlatformFallback.Result {
    fileprivate var reason: String {
        let detail = progress.detail ?? ""
        return progress.state == .failed ? detail : "\(progress.label) \(detail)"
    }
}
