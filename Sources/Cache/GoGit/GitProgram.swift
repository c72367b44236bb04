import FeatureSettings
import NIOPosix
import Support
import Synchronization
import Upstream

import class FoundationEssentials.ProcessInfo

/// Runs the installed git without a shell or prompts, with a timeout on every command, and with only the
/// https, ssh and file protocols.
///
/// Credentials come from the git configuration, credential helpers and ssh keys of the node's user; see
/// `GitEnvironment`.
final class GitProgram: Sendable {
    /// The thread pool for a command. Local reads and network operations use separate pools, so that neither
    /// starves the other.
    enum PoolKind: Sendable {
        case clone
        case remote
    }

    /// By default, sshd drops connections while ten are not yet authenticated.
    private static let connectionsPerHost = 6
    private static let retryDelays: [Duration] = [.milliseconds(250), .seconds(1)]

    private let environment: GitEnvironment
    private let connection: GitConnection
    private let hosts = Mutex<[String: (slots: AsyncSemaphore, users: Int)]>([:])
    private let clones = NIOThreadPool(numberOfThreads: 8)
    private let remotes = NIOThreadPool(numberOfThreads: 16)
    private let isClosed = Mutex(false)

    /// - Parameter environment: the environment of the node's process.
    init(
        environment: [String: String] = ProcessInfo.processInfo.environment,
        connection: GitConnection = GitConnection()
    ) {
        (self.environment, self.connection) = (GitEnvironment(environment), connection)
        clones.start()
        remotes.start()
    }

    /// Stops all running commands.
    func close() async {
        isClosed.withLock { $0 = true }
        try? await clones.shutdownGracefully()
        try? await remotes.shutdownGracefully()
    }

    /// Runs work that may block on git in a thread pool.
    func onThread<Result: Sendable>(
        _ location: PoolKind, _ work: @escaping @Sendable () throws(GitFailure) -> Result
    ) async throws(GitFailure) -> Result {
        let pool = location == .clone ? clones : remotes
        do {
            return try await pool.runIfActive { try work() }
        } catch let failure as GitFailure {
            throw failure
        } catch {
            throw .unable("the node is shutting down")
        }
    }

    /// Runs work that contacts a server, within the limit of its host, and again after a failure that may pass.
    func contacting<Value: Sendable>(
        _ remote: GitRemote, _ work: @escaping @Sendable () throws(GitFailure) -> Value
    ) async -> Result<Value, GitFailure> {
        let slots = hosts.withLock { hosts in
            let entry = hosts[remote.host] ?? (AsyncSemaphore(Self.connectionsPerHost), 0)
            hosts[remote.host] = (entry.slots, entry.users + 1)
            return entry.slots
        }
        defer {
            hosts.withLock {
                $0[remote.host] = $0[remote.host].flatMap { $0.users > 1 ? ($0.slots, $0.users - 1) : nil }
            }
        }
        var delays = Self.retryDelays[...]
        while true {
            do { return .success(try await slots.withPermit { try await onThread(.remote, work) }) } catch {
                let failure = error as? GitFailure ?? .unable("the request was canceled")
                guard failure.isTransient, let delay = delays.popFirst() else { return .failure(failure) }
                try? await Task.sleep(for: delay * Double.random(in: 1...1.5))
            }
        }
    }

    /// Runs a command and blocks until it exits.
    /// - Parameters:
    ///   - folder: the bare repository, or the root of the checkout, that the command works in, if any.
    ///   - silence: the idle timeout; if nil, only `time` applies.
    ///   - pace: the bandwidth throttle for a fetch.
    func run(
        _ command: GitCommand, in folder: String?, limit: Int = 64 << 20, within time: Duration,
        silence: Duration? = nil, pace: GitThrottle? = nil
    ) throws(GitFailure) -> (output: [UInt8], ending: ChildProcess.Ending) {
        let invocation = invocation(command, in: folder, within: time, silence: silence)
        do throws(ChildProcess.Failure) {
            guard let pace, let folder else { return try ChildProcess.run(invocation, limit: limit) }
            let relay = command.remote.flatMap { Self.relay(to: $0, for: invocation, pace: pace) }
            let result = try Self.run(invocation, in: folder, limit: limit, pace: pace, relay: relay)
            guard result.ending.status != 0, relay?.outcome.carriedAll == false else {
                return result
            }
            // On its own, git can follow a redirect, or report why the server is unreachable.
            return try Self.run(invocation, in: folder, limit: limit, pace: pace, relay: nil)
        } catch {
            throw failure(error, command)
        }
    }

    /// Returns nil unless git would connect to `remote` directly over HTTPS.
    private static func relay(
        to remote: GitRemote, for invocation: ChildProcess.Invocation, pace: GitThrottle
    )
        -> GitRelay?
    {
        let variables = invocation.environment ?? [:]
        let hasProxy = ["https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"].contains {
            variables[$0]?.isEmpty == false
        }
        guard remote.scheme == .https, !hasProxy || variables["no_proxy"] == "*" else { return nil }
        return try? GitRelay(to: UpstreamURL(parsing: remote.server).origin, throttle: pace)
    }

    private static func run(
        _ invocation: ChildProcess.Invocation, in folder: String, limit: Int, pace: GitThrottle,
        relay: GitRelay?
    ) throws(ChildProcess.Failure) -> (output: [UInt8], ending: ChildProcess.Ending) {
        let pipe: GitPackPipe
        do { pipe = try GitPackPipe(in: folder, throttle: pace, relay: relay?.outcome) } catch {
            throw .system("cannot create a pipe in \(folder): \(error)")
        }
        defer { withExtendedLifetime((pipe, relay)) {} }
        var invocation = invocation
        invocation.environment?.merge(pipe.variables.merging(relay?.variables ?? [:]) { $1 }) { $1 }
        invocation.isPaused = { pace.isHoldingBack }
        return try ChildProcess.run(invocation, limit: limit)
    }

    /// Runs a command and streams its output, of any length, to `consume`. Blocks until the command exits.
    func run(
        _ command: GitCommand, in folder: String, within time: Duration,
        streamingTo consume: (UnsafeRawBufferPointer) -> Bool
    ) throws(GitFailure) -> ChildProcess.Ending {
        do throws(ChildProcess.Failure) {
            return try ChildProcess.run(
                invocation(command, in: folder, within: time, silence: nil), streamingTo: consume)
        } catch {
            throw failure(error, command)
        }
    }

    private func invocation(
        _ command: GitCommand, in folder: String?, within time: Duration, silence: Duration?
    ) -> ChildProcess.Invocation {
        let (checkout, repository) = command.scope == .checkout ? (folder, String?.none) : (nil, folder)
        return ChildProcess.Invocation(
            program: "git", arguments: (checkout.map { ["-C", $0] } ?? []) + command.arguments,
            environment: environment.variables(for: command.scope, repository: repository).merging(
                command.remote.map(connection.variables) ?? [:]
            ) { $1 }, time: time,
            silence: silence, hasNoTerminal: true, isUnwanted: { [self] in isClosed.withLock { $0 } })
    }

    private func failure(_ failure: ChildProcess.Failure, _ failed: GitCommand) -> GitFailure {
        let command = "git " + failed.name
        switch failure {
        case .missing: return .notInstalled
        case .slow: return .slow("\(command) timed out")
        case .tooMuch: return .notFound("the output of \(command) exceeds the size limit")
        case .stopped: return .unable("\(command) was stopped")
        case .system(let reason): return .unable("failed to run \(command): \(reason)")
        }
    }
}
