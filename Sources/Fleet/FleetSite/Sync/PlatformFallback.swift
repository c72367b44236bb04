import FleetModel
import OCI
import PullThrough

/// Runs the attempts for a new revision so that the platforms of clients cannot fail it, since any device can add a
/// platform (Sources/Node/clients.md). `RevisionKeeper` fetches the omitted ones later.
struct PlatformFallback {
    typealias Attempt = ([Platform]) async throws(CancellationError) -> RolloutInstaller.Result

    /// How often a new revision tries a platform whose source is unavailable, before it goes on without it.
    private static let attemptLimit = 3

    private var failures = 0

    /// - Parameters:
    ///   - configured: the platforms of the configuration.
    ///   - added: those of clients, in the order of their precedence.
    ///   - isHeld: whether the node has had this content active before. A rollback to it waits for no platform.
    mutating func run(configured: [Platform], added: [Platform], isHeld: Bool, _ attempt: Attempt)
        async throws(CancellationError) -> RolloutInstaller.Result
    {
        var result = try await attempt(configured + added)
        failures = result.progress.state == .failed ? failures + 1 : 0
        var fewer = added
        var last = result
        while isStuck(last, isHeld: isHeld), !fewer.isEmpty {
            fewer.removeLast()
            last = try await attempt(configured + fewer)
            // Otherwise the first failure stands. An image may have none but the clients' platforms.
            if last.progress.state != .failed { result = last }
        }
        return result
    }

    private func isStuck(_ result: RolloutInstaller.Result, isHeld: Bool) -> Bool {
        guard !result.hasNewLimits else { return false }
        if isHeld { return [.failed, .waiting].contains(result.progress.state) }
        // After a short outage, the clients are better off with the previous revision than with none for their platform.
        return result.progress.state == .failed
            && (result.failureKind != .unavailable || failures >= Self.attemptLimit)
    }
}
