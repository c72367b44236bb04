import Logging
import NodeConfig
import NodeEnvironment
import Problems
import Support

/// The background work of a client node's `SiteNodes`: it searches during an outage, reports the outage, saves each
/// profile that a search has brought, and has the other nodes confirm the one in use.
package struct SiteNodeWatcher: Sendable {
    private static let statusSource = ProblemSource.site("site's nodes")
    private static let saveSource = ProblemSource.site("client profile")
    /// How often a removed node asks whether it still is, and how often a failed save is repeated.
    private static let slowInterval = Duration.seconds(60)
    /// How often another node than the one in use is asked whom to trust.
    private static let consultationInterval = Duration.seconds(20)

    private let nodes: SiteNodes
    private let logger: Logger

    package init(_ nodes: SiteNodes, logger: Logger) {
        self.nodes = nodes
        self.logger = logger
    }

    /// Runs until the task is cancelled.
    /// - Parameters:
    ///   - reload: reloads the configuration, and with it the saved profile.
    ///   - onChange: is called when the client node starts to use another node.
    package func run(
        configuration: @Sendable () -> NodeConfiguration, reload: @Sendable () async throws -> Void,
        onChange: @Sendable () -> Void
    ) async {
        guard configuration().clientEnrollment != nil else { return }
        var backoff = Backoff(initial: .seconds(1), maximum: .seconds(10))
        var previous = SiteNodeSelection.Status.unknown
        await nodes.search()
        async let _: Void = consultOtherNodes()
        while !Task.isCancelled {
            let current = nodes.selection.value
            report(current)
            var pause: Duration?
            switch current.status {
            case .connected(let address):
                if current.status != previous {
                    logger.notice("using a node of the site", metadata: ["address": "\(address)"])
                    onChange()
                }
                backoff = Backoff(initial: .seconds(1), maximum: .seconds(10))
                if await !save(current.enrollment, over: configuration(), reload: reload) {
                    pause = Self.slowInterval
                }
            case .unknown: pause = .zero
            case .unreachable: pause = backoff.next()
            case .removed: pause = Self.slowInterval
            }
            previous = current.status
            func hasChanged(_ next: SiteNodeSelection) -> Bool {
                next.status != current.status || next.enrollment != current.enrollment
            }
            guard let next = try? await nodes.selection.wait(within: pause, until: hasChanged) else { return }
            if !hasChanged(next) { await nodes.search() }
        }
    }

    private func consultOtherNodes() async {
        var turn = 0
        await PeriodicTask.run {
            await nodes.consultAnotherNode(turn: turn)
            turn += 1
            return Self.consultationInterval
        }
    }

    private func report(_ selection: SiteNodeSelection) {
        let site = selection.enrollment?.profile.site ?? ""
        logger.problems.set(selection.status.problem(at: site), for: Self.statusSource)
    }

    /// Returns whether the profile is saved and active.
    private func save(
        _ enrollment: ClientEnrollment?, over active: NodeConfiguration,
        reload: @Sendable () async throws -> Void
    ) async -> Bool {
        do {
            if try await enrollment?.saveProfile(over: active) == .needsReload { try await reload() }
            logger.problems.set(nil, for: Self.saveSource)
            return true
        } catch {
            if !Task.isCancelled {
                logger.problems.set(
                    Problem(.clientProfileUnsaved, ["reason": "\(error)"]), for: Self.saveSource)
            }
            return false
        }
    }
}

extension SiteNodeSelection.Status {
    package func problem(at site: String) -> Problem? {
        switch self {
        case .unreachable(let reason): Problem(.clientSiteUnreachable, subject: site, ["reason": reason])
        case .removed: Problem(.clientNodeRemoved, subject: site)
        case .unknown, .connected: nil
        }
    }
}

extension ClientEnrollment {
    package enum SaveResult: Sendable {
        /// The node has joined again in the meantime.
        case discarded
        /// The running node already has the profile.
        case active
        case needsReload
    }

    /// Saves the profile and the addresses, unless the node could not start with them.
    /// - Parameter active: the configuration of the running node.
    package func saveProfile(over active: NodeConfiguration) async throws -> SaveResult {
        let isSaved = try await StateFile.onThread {
            try validate()
            return try IdentityFiles(DataDirectory(active.node.dataDirectory)).save(self, isRefresh: true)
        }
        guard isSaved else { return .discarded }
        let isActive =
            active.clientProfile?.hash == profile.hash && active.clientProfile?.login == profile.login
        return isActive ? .active : .needsReload
    }
}
