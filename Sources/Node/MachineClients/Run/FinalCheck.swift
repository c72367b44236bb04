import ClientConfig
import Glibc
import Logging
import NIOPosix
import Problems
import Support
import Upstream

/// Pulls through each configured client. A pull counts only if the node confirms that it has served the pull's tag,
/// because a client that bypasses the node may succeed too. Blocks.
struct FinalCheck {
    private(set) var checked: [String] = []
    private(set) var unchecked: [String] = []
    private(set) var problems: [Problem] = []
    /// The clients that have failed or could not be tried.
    private(set) var unverified: Set<MachineClient> = []
    private let machine: Machine

    init(_ checks: [ClientPlan.Check], on machine: Machine) {
        self.machine = machine
        guard !checks.isEmpty else { return }
        do { try waitForNode() } catch {
            unverified = Set(checks.map(\.client))
            if case UpstreamFailure.refused(let response) = error, [401, 403].contains(response.status) {
                unchecked.append("any client, because the node requires a login")
            } else {
                let reason = "the node does not answer at \(machine.mirror): \(error)"
                problems.append(Problem(.localPullFailed, subject: "every client", ["reason": reason]))
            }
            return
        }
        for check in checks where !unverified.contains(check.client) {
            add(CheckPull(check: check, machine: machine))
        }
    }

    private mutating func add(_ pull: CheckPull) {
        let source = pull.check.registry?.text ?? "modules"
        var failure: String?
        do { try pull.perform() } catch let error as CheckPull.Unavailable {
            unchecked.append("\(pull.name), because \(error.reason)")
            unverified.insert(pull.check.client)
            return
        } catch {
            failure = "\(error)"
        }
        let wasServed = (try? ask(about: pull.tag)) == "served"
        if wasServed, failure == nil {
            checked.append("\(pull.name) pulls \(source) from the node")
        } else if wasServed, pull.check.expectsRejection {
            checked.append(
                "\(pull.name) asks the node for \(source), and its policy rejects the unsigned test image")
        } else {
            let outcome =
                wasServed
                ? "it reaches the node, but the pull fails" : "it does not ask the node for \(source)"
            let reason = outcome + (failure.map { ": \($0)" } ?? "")
            problems.append(Problem(.localPullFailed, subject: pull.name, ["reason": reason]))
            unverified.insert(pull.check.client)
        }
    }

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
        let mirror = machine.mirror
        let answer = Monitor<Result<String, any Error>?>(nil)
        Task {
            let result: Result<String, any Error>
            do {
                result = .success(
                    try await Self.get(UpstreamURL(origin: mirror, path: PullCheck.path, query: "tag=\(tag)"))
                )
            } catch {
                result = .failure(error)
            }
            answer.update { $0 = result }
        }
        return try answer.wait { $0.map { .done($0) } ?? .until(nil) }.get()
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
