import FleetModel
import FleetProblems
import Gossip
import Logging
import NodeConfig
import NodeEnvironment
import Problems
import Support

/// Keeps clients away from removed nodes (docs/fleet/reference/sites.md, "Removed nodes"). On a removed node, it records the
/// removal in the saved profile. On a current node, it notifies the removed machines and reports those that still serve.
package struct RemovalWatcher: Sendable {
    /// The state of the probes of one removed machine.
    private struct Probe {
        var due = ContinuousClock.now
        var unanswered = 0
        var problem: Problem?
    }

    /// How long a pull from a removed node is reported.
    private static let pullLifetime = Duration.seconds(86_400)

    private let notified = Watched(false)
    private let notifiers = Watched<[String]>([])
    private let lastPull = Watched<ContinuousClock.Instant?>(nil)

    package init() {}

    /// Whether this node has learned of its removal, and its active profile does not say so yet.
    package var isNotified: Bool { notified.value }

    /// The addresses of the nodes that have notified this one.
    package var successors: [String] { notifiers.value }

    /// Whether a client has recently pulled from this node, although it is removed.
    package var hasServedClients: Bool { lastPull.value.map { .now - $0 < Self.pullLifetime } ?? false }

    /// Takes the head office's answer to a request for the profile.
    func note(isRemoved: Bool) { notified.update { $0 = isRemoved } }

    /// Takes the notice of another node of the site. One without the right proof is ignored.
    package func takeNotice(_ proof: String, from address: String, to enrollment: SiteEnrollment) {
        // Comparing hashes keeps the time from revealing a prefix.
        guard let expected = try? enrollment.removalProof(for: enrollment.key),
            Digest(of: proof.utf8) == Digest(of: expected.utf8)
        else { return }
        notified.update { $0 = true }
        notifiers.update { list in list = Array(([address] + list.filter { $0 != address }).prefix(8)) }
    }

    /// Runs until the task is cancelled.
    /// - Parameters:
    ///   - manifestCount: returns the number of manifests that clients have received from this process.
    ///   - reload: reloads the configuration, and with it the saved profile.
    package func run(
        logger: Logger, configuration: @Sendable () -> NodeConfiguration, manifestCount: @Sendable () -> Int,
        reload: @Sendable () async throws -> Void
    ) async {
        guard case .enrolled = configuration().mode.site else { return }
        var probes: [String: Probe] = [:]
        var counted = 0
        await PeriodicTask.run {
            let current = configuration()
            guard let enrollment = current.enrollment else { return .seconds(1) }
            let hasNewPulls = exchange(&counted, with: manifestCount()) != counted
            let isSaved = enrollment.isRemoved
            guard isSaved || isNotified else {
                lastPull.update { $0 = nil }
                probes = await probe(after: probes, current, enrollment)
                report(probes.values.compactMap(\.problem), logger)
                return .seconds(1)
            }
            if hasNewPulls, isSaved { lastPull.update { $0 = .now } }
            do {
                if !isSaved {
                    try await StateFile.onThread { try Self.saveRemoval(of: enrollment, current) }
                    try await reload()
                }
                notified.update { $0 = false }
                report([Problem(.nodeRemoved)], logger)
                return .seconds(1)
            } catch {
                report([Problem(.nodeRemoved), Problem(.nodeRemovalUnsaved, ["reason": "\(error)"])], logger)
                return .seconds(10)
            }
        }
    }

    private func report(_ problems: [Problem], _ logger: Logger) {
        if !Task.isCancelled { logger.problems.set(problems, for: .site("removal")) }
    }

    /// Adds the node to the removed nodes of its own profile. The next profile from the head office undoes that. Blocks.
    private static func saveRemoval(of active: SiteEnrollment, _ configuration: NodeConfiguration) throws {
        let data = DataDirectory(configuration.node.dataDirectory)
        guard var saved = try SiteEnrollment.read(in: data.path), saved.login == active.login,
            !saved.isRemoved
        else { return }
        let own = saved.profile.site.nodes.first { $0.key == active.key }
        let earlier = saved.profile.removedNodes ?? []
        saved.profile.removedNodes = [own ?? .init(key: active.key, name: "", enrolled: 0)] + earlier
        try saved.save(in: data, isRefresh: true)
    }

    /// Runs the probes that are due, and returns the state of all, by host.
    private func probe(
        after earlier: [String: Probe], _ configuration: NodeConfiguration, _ enrollment: SiteEnrollment
    ) async -> [String: Probe] {
        // Clients expect all nodes of a site on the same port.
        let ports = configuration.node.listen.map { Int($0.port) }
        guard let port = ports.first(where: { $0 != 0 }) else { return [:] }
        let interval = configuration.provided.contactInterval
        return await withTaskGroup(of: (String, Probe).self) { group in
            for (host, node) in enrollment.profile.removedNodesByHost {
                group.addTask {
                    var probe = earlier[host] ?? Probe()
                    guard probe.due <= .now, let proof = try? enrollment.removalProof(for: node.key) else {
                        return (host, probe)
                    }
                    let machine = await RemovedMachine(node, at: host, port: port, proof: proof)
                    let backoff = Backoff(initial: interval, maximum: max(interval, .seconds(3600)))
                    probe.unanswered = machine == nil ? probe.unanswered + 1 : 0
                    probe.due = .now + backoff.delay(doublings: min(probe.unanswered / 4, 16))
                    probe.problem = machine?.problem
                    return (host, probe)
                }
            }
            var probes: [String: Probe] = [:]
            for await (host, probe) in group { probes[host] = probe }
            return probes
        }
    }
}

extension SiteEnrollment {
    /// Returns a value that only the site's nodes can compute, and that they reveal only once this key is removed.
    fileprivate func removalProof(for key: String) throws -> String {
        Base64URL.encode(try secret.keyedHash("edgenode removed node v1", [Array(key.utf8)], count: 16))
    }
}
