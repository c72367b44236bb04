import ArgumentParser
import FleetHeadOffice
import FleetModel
import FleetSite
import Glibc
import NodeCommands
import NodeConfig
import NodeEnvironment
import NodeRuntime
import Support

/// It never enters the data directory, which would switch the process, and so the program, to the node's user.
struct RolloutRunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "At a site, run a program each time a rollout's content changes.",
        discussion: """
            Runs until it is stopped or the client node leaves its site, and reports each result to the head office. Canaries wait for the result, \
            also while this command is stopped, until you use --retire. The program runs as the caller, with \
            ROLLOUT_NAME, ROLLOUT_REVISION and ROLLOUT_IMAGES (one per line, with digests) in its environment. \
            It starts only within the revision's window. If it exits with 75, it is started again later.

            At the head office or with --url, --retry starts the program again wherever it has failed. \
            At a site, it does so on that node, even if the program has succeeded.

            EXAMPLES
              edgenode rollout run till -- docker compose -f /srv/till/compose.yaml up -d --wait
              edgenode rollout run till --retry
            """)

    /// Ends a runner whose machine is no longer a client node.
    private struct SiteLeft: Error {}

    /// The pause after a postponement doubles within this range.
    private static let pauses = Duration.seconds(2)...Duration.seconds(60)

    @Argument(help: "The rollout's name.") var name: String
    @Option(help: ArgumentHelp("How long the program may take before it is killed.", valueName: "time"))
    var timeout = "15m"
    @Flag(help: "Make the runners start the program again for the active revision, and exit.")
    var retry = false
    @Flag(help: "Stop waiting for results from this node, and exit. Stop the runner first.") var retire =
        false
    @OptionGroup var location: NodeAddressOptions
    @Argument(parsing: .postTerminator, help: "The program and its arguments, after --.") var program:
        [String] = []

    func run() async throws {
        guard [retry, retire, !program.isEmpty].count(where: { $0 }) == 1 else {
            throw CommandFailure(.usage, "give either a program after --, or --retry, or --retire")
        }
        let limit = try DurationText.parse(timeout, option: "--timeout")
        guard limit > .zero else { throw CommandFailure(.usage, "--timeout must be longer than zero") }
        if retry { return try await requestRetry() }
        guard location.url == nil else {
            throw CommandFailure(
                .usage, "--url needs --retry; a runner works only with its own machine's node")
        }
        let node = try location.options.loadForRunningNode()
        if retire {
            try lock(node)
            let reply = try await send(.init(.retire, name), to: node)
            return Terminal.show(
                reply.changed ? "retired the runner of \(name)" : "\(name) has no runner on this node")
        }
        do { try await runRevisions(at: node, timeout: limit) } catch is SiteLeft {
            Terminal.printError("edgenode: this machine has left its site, so the runner of \(name) ends")
        }
    }

    private func runRevisions(at node: NodeConfiguration, timeout limit: Duration) async throws {
        let file = ProgramFile()
        _ = try await deliver(.init(.poll, name), to: node)
        try lock(node)
        Terminal.printError("edgenode: waiting for revisions of \(name)")
        let release = ReleaseProgram(words: program, timeout: limit)
        var pause = Self.pauses.lowerBound
        var poll = RunnerService.Request(.poll, name)
        poll.isIdle = true
        while true {
            guard let revision = try await deliver(poll, to: node).due else {
                try await Task.sleep(for: .seconds(1))
                continue
            }
            guard let status = try await run(release, for: revision, at: node) else { return }
            if status.isPostponed {
                try await Task.sleep(for: pause)
                pause = min(pause * 2, Self.pauses.upperBound)
                continue
            }
            pause = Self.pauses.lowerBound
            if let file, file.isReplaced {
                Terminal.printError("edgenode: restarting the runner, because edgenode was replaced")
                file.execute()
            }
        }
    }

    private func requestRetry() async throws {
        if let url = try location.url ?? location.options.loginURL() {
            return try await retryAtAllSites(try NodeClient(url: url))
        }
        let reply = try await send(.init(.retry, name), to: try location.options.loadForRunningNode())
        if reply.isOwn == true { return try await retryAtAllSites(try location.client()) }
        if let window = reply.window {
            return Terminal.show("the runner of \(name) will start its program in the window \(window)")
        }
        Terminal.show(
            reply.changed ? "the runner of \(name) will start its program again" : "\(name) has no result yet"
        )
    }

    private func retryAtAllSites(_ headOffice: NodeClient) async throws {
        let change = try await headOffice.call(RolloutRoutes.retry, RolloutRequest(name, ()))
        for note in change.notes { Terminal.printError("note: \(note)") }
        Terminal.show("the program of \(name) will start again wherever it has failed")
    }

    /// - Returns: nil if a signal has told the command to stop.
    private func run(
        _ release: ReleaseProgram, for revision: RunnerService.Revision, at node: NodeConfiguration
    )
        async throws -> RunStatus?
    {
        func report(_ status: RunStatus) -> RunnerService.Request {
            .init(.report, name, id: revision.id, status: status)
        }
        // By now, the node may have another revision, or the window may have closed.
        guard try await deliver(report(RunStatus(.running)), to: node).due?.id == revision.id else {
            return RunStatus(.pending)
        }
        Terminal.printError("edgenode: running revision \(revision.number) of \(name)")
        let status = await release.run(name, revision: revision.number, images: revision.images)
        guard let status else {
            Terminal.printError(
                "edgenode: interrupted; the next runner starts revision \(revision.number) again")
            _ = try await send(report(RunStatus(.pending)), to: node)
            return nil
        }
        Terminal.printError("edgenode: revision \(revision.number) of \(name): \(status.summary)")
        _ = try await deliver(report(status), to: node)
        return ReleaseProgram.isStopping ? nil : status
    }

    /// Takes the runner's lock for the rest of the process.
    private func lock(_ node: NodeConfiguration) throws {
        let path = RunLedger.lockFile(of: name, in: DataDirectory(node.node.dataDirectory).fleet)
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK)
        guard descriptor >= 0 else {
            if retire { return }
            throw CommandFailure(.inputOutput, "cannot open \(path): \(String(cString: strerror(errno)))")
        }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            throw CommandFailure(
                .unavailable,
                "a runner of \(name) is running; stop it first, for example: systemctl disable --now edgenode-run@\(name)"
            )
        }
    }

    private func send(_ request: RunnerService.Request, to node: NodeConfiguration) async throws
        -> RunnerService.Reply
    {
        guard let reply = try await node.runningNode().call(AdminProtocol.runner, request) else {
            throw CommandFailure(.unavailable, "the node sent no reply; see its log")
        }
        return reply
    }

    /// Whether `edgenode leave` has removed the enrollment with which the runner started.
    private static func hasLeft(_ node: NodeConfiguration) -> Bool {
        guard node.mode.isClientNode else { return false }
        let directory = ClientEnrollment.Files(dataDirectory: node.node.dataDirectory).directory
        return access(directory, F_OK) != 0 && errno == ENOENT
    }

    /// Repeats the request while the node is stopped or cannot save it.
    private func deliver(_ request: RunnerService.Request, to node: NodeConfiguration) async throws
        -> RunnerService.Reply
    {
        var shown: String?
        while true {
            if Self.hasLeft(node) { throw SiteLeft() }
            do { return try await send(request, to: node) } catch {
                let failure = error as? CommandFailure
                if failure?.status == .usage || failure?.status == .noPermission { throw error }
                let reason = failure?.message ?? (error as? NodeClient.Unreachable)?.reason ?? "\(error)"
                if reason != shown { Terminal.printError("edgenode: waiting for the node: \(reason)") }
                shown = reason
            }
            try await Task.sleep(for: .milliseconds(250))
        }
    }
}
