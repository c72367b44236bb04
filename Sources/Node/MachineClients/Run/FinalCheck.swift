import ClientConfig
import Glibc
import Logging
import NIOPosix
import Problems
import ProxyFront
import Support
import Upstream

/// Pulls through each configured client. A pull counts only if the node confirms that it has served the pull's tag,
/// because a client that bypasses the node may succeed too. Blocks.
struct FinalCheck {
    /// A test pull that has reached the node.
    struct Success {
        let client: MachineClient
        let source: String
        let text: String
    }

    private(set) var successes: [Success] = []
    /// Those that the trials have not disproved.
    private(set) var gaps: [ClientGap]
    private(set) var isNodeSilent = false
    private(set) var unchecked: [String] = []
    private(set) var problems: [Problem] = []
    /// The clients that have failed or could not be tried.
    private(set) var unverified: Set<MachineClient> = []
    private let machine: Machine

    /// - Parameter variables: those with which the clients run.
    init(_ checks: [ClientPlan.Check], gaps: [ClientGap], variables: [String: String], on machine: Machine) {
        self.machine = machine
        self.gaps = gaps
        guard !checks.isEmpty else { return }
        do { try waitForNode() } catch {
            unverified = Set(checks.map(\.client))
            if case UpstreamFailure.refused(let response) = error, [401, 403].contains(response.status) {
                unchecked.append("any client, because the node requires a login")
            } else {
                isNodeSilent = true
                let reason = "the node does not answer at \(machine.mirror): \(error)"
                problems.append(Problem(.localPullFailed, subject: "every client", ["reason": reason]))
            }
            return
        }
        for check in checks where !unverified.contains(check.client) {
            add(CheckPull(check: check, machine: machine, variables: variables))
        }
        guard let check = checks.first(where: { $0.tool == .containers && !unverified.contains($0.client) })
        else { return }
        // The file that the variable names may be a user's, so an empty one stands for it.
        for name in Set(gaps.compactMap(\.trialVariable)) {
            let pull = CheckPull(check: check, machine: machine, variables: [name: "/dev/null"])
            try? pull.perform()
            if wasServed(pull) { self.gaps.removeAll { $0.trialVariable == name } }
        }
    }

    private mutating func add(_ pull: CheckPull) {
        let source = pull.check.registry?.text ?? UpstreamReach.modules
        var failure: String?
        do { try pull.perform() } catch let error as CheckPull.Unavailable {
            unchecked.append("\(pull.name), because \(error.reason)")
            unverified.insert(pull.check.client)
            return
        } catch {
            failure = "\(error)"
        }
        let wasServed = wasServed(pull)
        if wasServed, failure == nil || pull.check.expectsRejection {
            let text =
                failure == nil
                ? "\(pull.name) pulls \(source) from the node"
                : "\(pull.name) asks the node for \(source), and its policy rejects the unsigned test image"
            successes.append(Success(client: pull.check.client, source: source, text: text))
        } else {
            let outcome =
                wasServed
                ? "it reaches the node, but the pull fails" : "it does not ask the node for \(source)"
            let reason = outcome + (failure.map { ": \($0)" } ?? "")
            problems.append(Problem(.localPullFailed, subject: pull.name, ["reason": reason]))
            unverified.insert(pull.check.client)
        }
    }

    private func wasServed(_ pull: CheckPull) -> Bool { (try? ask(about: pull.tag)) == "served" }

    /// The node, or the process behind the socket, may still be starting.
    private func waitForNode() throws {
        for _ in 1..<10 {
            if (try? ask(about: "none")) != nil { return }
            usleep(300_000)
        }
        _ = try ask(about: "none")
    }

    /// Returns the node's answer to whether it has served a tag.
    private func ask(about tag: String) throws -> String {
        let url = UpstreamURL(origin: machine.mirror, path: PullCheck.path, query: "tag=\(tag)")
        return try BlockingTask { try await Self.get(url) }.value()
    }

    private static func get(_ url: UpstreamURL) async throws -> String {
        var configuration = HTTPUpstreamClient.Configuration(
            redirects: RedirectPolicy(configured: [url.origin]))
        configuration.firstByteTimeout = .seconds(3)
        let client = try HTTPUpstreamClient(
            configuration, group: MultiThreadedEventLoopGroup.singleton,
            logger: Logger(label: "clients") { _ in SwiftLogNoOpLogHandler() })
        do {
            let body = try await client.get(UpstreamRequest(url, limit: 1 << 10)).body.whole()
            try await client.shutdown()
            return TextDecoding.trimmed(String(decoding: body, as: UTF8.self))
        } catch {
            try? await client.shutdown()
            throw error
        }
    }
}
