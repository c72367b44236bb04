import ClientProxy
import FleetModel
import FoundationEssentials
import Glibc
import MachineClients
import NodeConfig
import Support
import Synchronization

private let stopRequested = Atomic(false)

/// The program that a site's administrator has chosen to run the revisions of a rollout.
struct ReleaseProgram: Sendable {
    let words: [String]
    let timeout: Duration

    /// Whether a signal to stop has arrived during a run.
    static var isStopping: Bool { stopRequested.load(ordering: .relaxed) }

    /// Runs the program, and copies its output to standard output.
    /// - Returns: nil if a signal to this process has interrupted the program.
    func run(_ name: String, revision: Int, images: [Rollout.Image]) async -> RunStatus? {
        // The node is less privileged than the program, which may pass these names to a shell.
        guard images.allSatisfy({ $0.reference != nil }) else {
            return RunStatus(.failed, output: "the revision has an invalid image name")
        }
        // With the prefix EDGENODE_, a program that calls edgenode would pass them as unknown settings.
        var environment = ProcessInfo.processInfo.environment
        environment["ROLLOUT_NAME"] = name
        environment["ROLLOUT_REVISION"] = "\(revision)"
        environment["ROLLOUT_IMAGES"] = images.map(\.text).joined(separator: "\n")
        // The program has its own process group, which would outlive this process.
        let signals = [SIGTERM, SIGINT, SIGHUP]
        // If a supervisor has left SIGCHLD ignored, the kernel discards the program's exit status.
        signal(SIGCHLD, SIG_DFL)
        for number in signals { signal(number) { _ in stopRequested.store(true, ordering: .relaxed) } }
        defer { for number in signals { signal(number, SIG_DFL) } }
        let result = Watched(RunStatus?.none)
        await Support.Thread.run { [environment] in
            let status = runBlocking(environment)
            result.update { $0 = status }
        }
        return result.value
    }

    private func runBlocking(_ environment: [String: String]) -> RunStatus? {
        HostsSignals.announcePull()
        // A revision may name a registry that this machine's clients do not know until their next update, whose
        // failures the node reports. Its test pulls come last, and must not hold up the program for long.
        // The shell also joins both streams, so that the output keeps its order.
        let script = """
            [ ! -e /etc/edgenode-relay/refresh.sh ] || systemctl --no-ask-password start edgenode-refresh 2>/dev/null
            [ ! -d \(ClientSetup.recordsDirectory) ] || timeout 20 /proc/$PPID/exe clients update >/dev/null 2>&1
            exec "$@" 2>&1
            """
        let invocation = ChildProcess.Invocation(
            program: "/bin/sh", arguments: ["-c", script, "edgenode"] + words,
            environment: environment,
            time: timeout, hasNoTerminal: true, isUnwanted: { Self.isStopping })
        let deadline = ContinuousClock.now + timeout
        var tail: [UInt8] = []
        let reason: String
        do throws(ChildProcess.Failure) {
            let ending = try ChildProcess.run(invocation) { bytes in
                _ = writeAll(bytes, to: STDOUT_FILENO)
                tail = Array((tail + bytes.suffix(RunStatus.outputLimit)).suffix(RunStatus.outputLimit))
                // `ChildProcess` checks its limits only while the program is silent.
                return ContinuousClock.now < deadline && !Self.isStopping
            }
            if ending.status == 0 { return RunStatus(.succeeded) }
            let state: RunStatus.State = ending.status == RunStatus.postponement ? .pending : .failed
            return Self.isStopping
                ? nil : RunStatus(state, exitStatus: ending.status, output: Self.text(tail))
        } catch {
            reason =
                error == .slow || error == .stopped
                ? "timed out after \(DurationText.text(timeout))" : error.reason
        }
        return Self.isStopping ? nil : RunStatus(.failed, output: Self.text(tail + Array("\n\(reason)".utf8)))
    }

    /// Returns the end of the output without control characters, or nil if it is empty.
    private static func text(_ output: [UInt8]) -> String? {
        let lines = String(decoding: output, as: UTF8.self).split(whereSeparator: \.isNewline)
        let bytes = TerminalText.lines(lines.joined(separator: "\n")).utf8.suffix(RunStatus.outputLimit)
        let characters = bytes.drop { UTF8.isContinuation($0) }
        return characters.isEmpty ? nil : String(decoding: characters, as: UTF8.self)
    }
}
