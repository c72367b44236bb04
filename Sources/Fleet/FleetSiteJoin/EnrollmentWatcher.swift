import FleetModel
import Gossip
import Logging
import NodeConfig
import NodeEnvironment
import Support

/// Tells a running node when it has joined a site. A reload cannot change its key, listeners or cluster.
package struct EnrollmentWatcher: Sendable {
    /// Why the node has not joined with the site token in `cluster.join_token_file`.
    package let problem = Watched<String?>(nil)
    private let started: NodeConfiguration
    private let logger: Logger
    private let clock: any MonotonicClock

    /// - Parameter started: the configuration with which the node started.
    package init(_ started: NodeConfiguration, logger: Logger, clock: any MonotonicClock = ContinuousClock())
    {
        self.started = started
        self.logger = logger
        self.clock = clock
    }

    /// Waits for a new enrollment, and returns the configuration to restart with, or nil if the task is cancelled.
    package func next(reading: @escaping @Sendable () throws -> NodeConfiguration) async -> NodeConfiguration?
    {
        let hasJoined = Watched(false)
        async let _: Void = joinWithTokenFile(reading, hasJoined)
        // `edgenode join` is another process, so its enrollment is found only by polling.
        var delay = Duration.seconds(1)
        while (try? await hasJoined.wait(within: delay, clock: clock, until: { $0 })) != nil {
            hasJoined.update { $0 = false }
            do {
                let next = try await StateFile.onThread { isEnrolledAnew ? try reading() : nil }
                if case .enrolled? = next?.mode.site { return next }
                delay = .seconds(2)
            } catch {
                logger.error("the node has joined a site, but its configuration is invalid: \(error)")
                delay = .seconds(30)
            }
        }
        return nil
    }

    /// Blocks.
    private var isEnrolledAnew: Bool {
        let data = DataDirectory(started.node.dataDirectory)
        guard let saved = try? SiteEnrollment.read(in: data.path),
            saved.login != started.enrollment?.login || saved.profile.secret != started.siteProfile?.secret
        else { return false }
        return (try? IdentityFiles(data).loadKey())?.id.description == saved.key
    }

    /// Retries until the node has joined with the site token in `cluster.join_token_file`.
    private func joinWithTokenFile(
        _ reading: @escaping @Sendable () throws -> NodeConfiguration, _ hasJoined: Watched<Bool>
    ) async {
        guard let file = started.cluster.joinTokenFile, started.enrollment == nil else { return }
        var backoff = Backoff(initial: .seconds(1), maximum: .seconds(60))
        await PeriodicTask.run(clock: clock) {
            // `ClusterRuntime` reports a missing or unreadable file, and handles cluster tokens.
            let text = try? await StateFile.onThread {
                try NodeSecrets.joinToken(in: file)
            }
            guard let text, PastedToken.contains(SiteToken.prefix, in: text) else {
                problem.update { $0 = nil }
                return .seconds(2)
            }
            do {
                let enroller = try await StateFile.onThread {
                    try SiteEnroller(try SiteToken(parsing: text), configuration: try reading())
                }
                _ = try await enroller.enroll()
                hasJoined.update { $0 = true }
                return nil
            } catch {
                let failure = "failed to join the site; retrying: \(error)"
                if failure != problem.value, !Task.isCancelled { logger.error("\(failure)") }
                problem.update { $0 = failure }
                return backoff.next()
            }
        }
    }
}
