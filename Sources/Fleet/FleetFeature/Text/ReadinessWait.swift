import FleetSite
import FoundationEssentials
import Glibc
import NodeCommands
import NodeConfig
import NodeRuntime
import Support

/// `edgenode rollout wait --image`: polls a site's node until the revision with some images is complete there.
struct ReadinessWait {
    let query: ReadinessQuery
    /// What the command waits for, as the log names it.
    let subject: String
    /// Called for each poll, because a local node has another admin token after a restart.
    let makeClient: () throws -> NodeClient

    /// - Throws: `CommandFailure` with the statuses of docs/fleet/rollouts.md.
    func run(timeout: Duration) async throws -> Readiness {
        // The kernel drops signals for a container's first process unless it has a handler.
        if getpid() == 1 { signal(SIGTERM) { _exit(128 + $0) } }
        let start = ContinuousClock.now
        let line = ProgressLine()
        defer { line.end() }
        var isFirst = true
        while true {
            let obstacle: CommandFailure
            switch try await poll() {
            case .success(let readiness):
                if readiness.isReady { return readiness }
                if readiness.state == .failed { throw CommandFailure(.badData, readiness.message) }
                if readiness.state == .notEnrolled { throw CommandFailure(.configuration, readiness.message) }
                obstacle = CommandFailure(.incomplete, readiness.message)
            case .failure(let outage): obstacle = outage
            }
            let elapsed = ContinuousClock.now - start
            guard elapsed < timeout else {
                throw CommandFailure(
                    obstacle.status, "timed out after \(DurationText.text(timeout)): \(obstacle.message)")
            }
            if isFirst {
                line.printError(
                    "waiting up to \(DurationText.text(timeout)) for \(subject): \(obstacle.message)")
            }
            isFirst = false
            line.show(obstacle.message)
            try await Task.sleep(for: min(.seconds(2), .milliseconds(200) + elapsed / 20))
        }
    }

    /// Returns a failure that may pass, and throws one that will not.
    private func poll() async throws -> Result<Readiness, CommandFailure> {
        let client = try makeClient()
        let answer: NodeClient.Answer
        do {
            answer = try await client.get(query.target, keeping: 64 << 10)
        } catch var error as NodeClient.Unreachable {
            if error.isTLSFailure {
                error.remedy =
                    "use a name in its certificate with its CA in SSL_CERT_FILE, or add --insecure; without TLS, use http://"
            }
            return .failure(CommandFailure(error))
        } catch let error as NodeClient.Interrupted {
            return .failure(CommandFailure(.unavailable, error.description))
        }
        let text = answer.text.prefix(500).trimmed(of: \.isWhitespace)
        switch answer.status {
        case 200:
            guard let readiness = try? JSONDecoder().decode(Readiness.self, from: Data(answer.body)) else {
                throw CommandFailure(
                    .unavailable, "the server is not an edgenode of this version; check --url")
            }
            return .success(readiness)
        case 400: throw CommandFailure(.usage, text)
        case 401, 403: throw CommandFailure(.noPermission, text + client.loginHint)
        case 404, 405, 410:
            throw CommandFailure(
                .unavailable,
                "the node does not support --image, which needs a release after 0.4.0; upgrade it, or check --url"
            )
        default:
            return .failure(
                CommandFailure(.unavailable, "the node responded with status \(answer.status): \(text)"))
        }
    }
}
