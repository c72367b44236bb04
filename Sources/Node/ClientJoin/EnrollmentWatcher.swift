import Gossip
import Logging
import NodeConfig
import NodeEnvironment
import NodeTrust
import Problems
import Support

/// Tells a running node when it has joined or left a site. A reload cannot change its key, listeners or cluster.
package struct EnrollmentWatcher: Sendable {
    /// Enrolls the node at the head office that a token names, and saves the result.
    package typealias Enroll = @Sendable (SiteToken, NodeConfiguration) async throws -> Void

    private static let joinSource = ProblemSource.site("join")
    private static let restartSource = ProblemSource.node("restart after a join")

    private let started: NodeConfiguration
    private let logger: Logger
    private let clock: any MonotonicClock
    private let enroll: Enroll

    /// - Parameters:
    ///   - started: the configuration with which the node started.
    ///   - enroll: is called for a site token in `cluster.join_token_file`.
    package init(
        _ started: NodeConfiguration, logger: Logger, clock: any MonotonicClock = ContinuousClock(),
        enroll: @escaping Enroll
    ) {
        self.started = started
        self.logger = logger
        self.clock = clock
        self.enroll = enroll
    }

    /// Waits for a new enrollment, and returns the configuration to restart with, or nil if the task is cancelled.
    package func next(reading: @escaping @Sendable () throws -> NodeConfiguration) async -> NodeConfiguration?
    {
        let hasJoined = Watched(false)
        async let _: Void = joinWithTokenFile(reading, hasJoined)
        var hasFailed = false
        while !Task.isCancelled {
            if hasFailed {
                _ = try? await hasJoined.wait(within: .seconds(30), clock: clock) { $0 }
            } else {
                await waitForEnrollment(hasJoined)
            }
            if Task.isCancelled { break }
            hasJoined.update { $0 = false }
            do {
                let next = try await StateFile.onThread { isEnrolledAnew ? try reading() : nil }
                logger.problems.set(nil, for: Self.restartSource)
                if let next, next.enrollmentFailure == nil, next.mode.site != started.mode.site {
                    return next
                }
                hasFailed = false
            } catch {
                if Task.isCancelled { break }
                logger.problems.set(
                    Problem(.siteConfigurationInvalid, ["reason": "\(error)"]), for: Self.restartSource)
                hasFailed = true
            }
        }
        return nil
    }

    private func waitForEnrollment(_ hasJoined: Watched<Bool>) async {
        await withTaskGroup(of: Bool.self) { group in
            group.addTask { (try? await hasJoined.wait { $0 }) != nil }
            // `edgenode join` is another process, so its enrollment is found only by polling.
            group.addTask { await FilePoller.wait { isEnrolledAnew } }
            _ = await group.next()
            group.cancelAll()
        }
    }

    /// Blocks.
    private var isEnrolledAnew: Bool {
        let data = DataDirectory(started.node.dataDirectory)
        if started.mode.isClientNode || ClientEnrollment.exists(in: data.path) {
            return hasClientChanged(in: data)
        }
        guard let saved = try? SiteEnrollment.read(in: data.path),
            saved.login != started.enrollment?.login || saved.profile.secret != started.siteProfile?.secret
        else { return false }
        return (try? IdentityFiles(data).loadKey())?.id.description == saved.key
    }

    /// Whether the node has become a client node, has joined again with a new key, or has left. Blocks.
    private func hasClientChanged(in data: DataDirectory) -> Bool {
        guard ClientEnrollment.exists(in: data.path) else { return true }
        guard let saved = try? ClientEnrollment.read(in: data.path),
            saved.key != started.clientEnrollment?.key
        else {
            return false
        }
        return (try? IdentityFiles(data).loadKey())?.id.description == saved.key
    }

    /// Retries until the node has joined with the site token in `cluster.join_token_file`.
    private func joinWithTokenFile(
        _ reading: @escaping @Sendable () throws -> NodeConfiguration, _ hasJoined: Watched<Bool>
    ) async {
        guard let file = started.cluster.joinTokenFile, started.enrollment == nil, !started.mode.isClientNode
        else { return }
        var backoff = Backoff(initial: .seconds(1), maximum: .seconds(60))
        await PeriodicTask.run(clock: clock) {
            // `ClusterRuntime` reports a missing or unreadable file, and handles cluster tokens.
            let text = try? await StateFile.onThread {
                try NodeSecrets.joinToken(in: file)
            }
            guard let text, PastedToken.contains(SiteToken.prefix, in: text) else {
                logger.problems.set(nil, for: Self.joinSource)
                return .seconds(2)
            }
            do {
                let token = try SiteToken(parsing: text)
                try await enroll(token, try await StateFile.onThread { try reading() })
                logger.problems.set(nil, for: Self.joinSource)
                hasJoined.update { $0 = true }
                return nil
            } catch {
                if Task.isCancelled { return nil }
                logger.problems.set(
                    Problem(.siteJoinFailed, subject: file, ["reason": "\(error)"]), for: Self.joinSource)
                return backoff.next()
            }
        }
    }
}
