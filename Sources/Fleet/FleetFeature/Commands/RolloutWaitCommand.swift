import ArgumentParser
import FleetModel
import FleetPages  // keep
import FleetSite
import NodeCommands
import NodeConfig
import NodeRuntime
import Prefetch
import StatusReport
import Support
import Warming

struct RolloutWaitCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "wait", abstract: "Wait until a rollout is complete at its sites.",
        discussion: """
            Exits with 1 after the timeout, if a newer revision replaces the one that it waits for, or if the \
            program of `rollout run` has failed at a canary or at too many sites. \
            At a site, waits for that node's newest revision, without a network.

            With --image, waits at a site for the revision that has these images, even if the node has yet to hear \
            of it, as an init container or a GitOps hook needs. It then exits with 1 after the timeout, 65 if the \
            revision has failed, 69 if the node is unreachable or too old, and 78 if it is not enrolled.
            """)

    @Argument(help: "The rollout's name.") var name: String
    @Option(
        help: ArgumentHelp(
            "A share of the targeted sites, such as 95%, or a number of sites.", valueName: "sites"))
    var atLeast = "100%"
    @Flag(
        name: .customLong("run"),
        help: "Count a site only once the program of `rollout run` has succeeded there.")
    var needsRun = false
    @Option(help: ArgumentHelp("How long to wait, such as 30m or 12h.", valueName: "time")) var timeout =
        "24h"
    @Option(
        name: .customLong("image"),
        help: ArgumentHelp(
            "At a site, wait for the revision with this image, by tag or digest. May be repeated.",
            valueName: "reference"))
    var images: [String] = []
    @Flag(help: "With --image, also wait for the site's other nodes that are online.") var allNodes = false
    @Flag(help: "With --image and --url, do not verify the node's certificate, and send no login.")
    var insecure = false
    @OptionGroup var options: FleetOptions

    func validate() throws {
        if images.isEmpty, allNodes || insecure {
            throw ValidationError("--all-nodes and --insecure need --image")
        }
        if !images.isEmpty, needsRun || atLeast != "100%" {
            throw ValidationError("--image cannot be combined with --run or --at-least")
        }
    }

    func run() async throws {
        if images.isEmpty { try await waitForNewestRevision() } else { try await waitForImages() }
    }

    private func waitForImages() async throws {
        let wait = ReadinessWait(
            query: try ReadinessQuery(rollout: name, images: images, includesNeighbors: allNodes),
            subject: images.joined(separator: ", ")
        ) {
            let client = try options.location.client()
            return insecure ? client.unverified() : client
        }
        let readiness = try await wait.run(timeout: DurationText.parse(timeout, option: "--timeout"))
        try options.show(readiness, lines: [readiness.message])
    }

    private func waitForNewestRevision() async throws {
        let goal = try RolloutGoal(atLeast: atLeast, needsRun: needsRun)
        let start = ContinuousClock.now
        let deadline = try start + DurationText.parse(timeout, option: "--timeout")
        var client = try options.location.client()
        guard var view = try await RolloutView(name, at: client) else { throw RolloutCommand.unknown(name) }
        let revision = view.revision
        let line = ProgressLine()
        while view.verdict(of: goal) == .waiting, view.revision == revision, .now < deadline {
            line.show(view.headline)
            // A small revision arrives within a second or two.
            try await Task.sleep(for: min(.seconds(1), .milliseconds(100) + (.now - start) / 20))
            let next: RolloutView?
            do { next = try await RolloutView(name, at: client) } catch {
                // The node may restart during the night, and then has another admin token.
                client = (try? options.location.client()) ?? client
                continue
            }
            guard let next else { throw RolloutCommand.unknown(name) }
            view = next
        }
        // The head office looks for passed canaries once a second. A command that follows this one, such as a rollback,
        // must find the revision released.
        let promotionDeadline = min(deadline, ContinuousClock.now + .seconds(3))
        while view.awaitsPromotion, view.verdict(of: goal) == .reached, .now < promotionDeadline {
            try await Task.sleep(for: .milliseconds(100))
            guard let next = try? await RolloutView(name, at: client), next.revision == revision,
                next.verdict(of: goal) == .reached
            else { break }
            view = next
        }
        line.end()
        try view.show(options)
        if let revision, let newest = view.revision, newest != revision {
            throw CommandFailure(.incomplete, "revision \(newest) has replaced revision \(revision)")
        }
        switch view.verdict(of: goal) {
        case .reached: return
        case .failed(let reason): throw CommandFailure(.incomplete, reason)
        case .waiting:
            let state = needsRun ? "has not run" : "is not complete"
            let place = view.revision == nil ? "on this node" : "at \(atLeast) of its sites"
            throw CommandFailure(.incomplete, "\(name) \(state) \(place) after \(timeout)")
        }
    }
}

/// What a node knows about a rollout's progress.
enum RolloutView {
    case sites(RolloutStatus)
    /// A node that no site reports to knows only its own progress.
    case own(name: String, site: String, RolloutProgress)

    /// Returns nil if the node does not have the rollout.
    init?(_ name: String, at client: NodeClient) async throws {
        if let status = RolloutStatus(name, in: try await client.fleet()) {
            self = .sites(status)
            return
        }
        guard let site = try await client.status().report.node.siteProgress,
            let progress = site.rollouts[name]
        else {
            return nil
        }
        self = .own(name: name, site: site.name, progress)
    }

    /// The newest revision. Nil at a site.
    fileprivate var revision: Int? {
        if case .sites(let status) = self { status.rollout.revision } else { nil }
    }

    /// Whether all canaries of a candidate are complete and online, and no canary time is known to remain.
    fileprivate var awaitsPromotion: Bool {
        guard case .sites(let status) = self, !status.rollout.promoted else { return false }
        let secondsLeft = status.rollout.canarySecondsLeft ?? 0
        let canaries = status.sites.filter { status.canarySites.contains($0.name) }
        return secondsLeft == 0 && !canaries.isEmpty
            && canaries.allSatisfy { $0.progress.state == .complete && !$0.offline }
    }

    fileprivate var headline: String {
        switch self {
        case .sites(let status): FleetText.headline(status)
        case .own(let name, _, let progress): progress.line(of: name, time: WarmProgress.time)
        }
    }

    fileprivate func verdict(of goal: RolloutGoal) -> RolloutGoal.Verdict {
        switch self {
        case .own(_, let site, let progress):
            return goal.verdict(at: site, on: progress)
        case .sites(let status):
            let verdict = goal.verdict(
                on: Dictionary(status.sites.map { ($0.name, $0.progress) }) { $1 }, revision: revision,
                canaries: status.rollout.promoted ? [] : status.canarySites)
            return verdict == .reached && status.restoreSecondsLeft != nil ? .waiting : verdict
        }
    }

    func show(_ options: FleetOptions) throws {
        switch self {
        case .sites(let status): try options.show(status, lines: FleetText.status(status))
        case .own(_, _, let progress): try options.show(["progress": progress], lines: [headline])
        }
    }
}
