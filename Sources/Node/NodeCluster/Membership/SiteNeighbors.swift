import Gossip
import Logging
import NodeTrust
import PeerExchange
import Support
import Synchronization

/// Contacts the other nodes of an enrolled site, so that prefetching can wait until their content is known.
///
/// Each node is checked in the background when it is first listed, so a later prefetch does not wait at all.
package final class SiteNeighbors: Sendable {
    private struct State {
        /// The addresses in the profile.
        var listed: [NodeID: Endpoint] = [:]
        var checks: [NodeID: Task<Void, Never>] = [:]
        /// The nodes that have used up their time. They are checked again only at another address.
        var timedOut: Set<NodeID> = []
    }

    private let gossip: GossipService
    private let connections: PeerConnections
    private let logger: Logger
    private let state = Watched(State())
    private let unknownKeys = Mutex(UnknownKeys())

    init(gossip: GossipService, connections: PeerConnections, logger: Logger) {
        self.gossip = gossip
        self.connections = connections
        self.logger = logger
    }

    /// Returns when every listed node is a member, is unreachable or has timed out, or when the task is cancelled.
    package func waitUntilChecked() async {
        _ = try? await state.wait(within: NeighborCheck.rejectionTimeout) { $0.checks.isEmpty }
    }

    /// Checks the nodes that seem to be down, because it may have been this node that was disconnected.
    package func recheck() {
        let alive = Set(gossip.members.filter { $0.state == .alive }.map(\.node))
        state.update { state in
            for node in state.listed.keys where !alive.contains(node) { startCheck(of: node, &state) }
        }
    }

    /// Calls `askHeadOffice` when a node has the site's secret, but is not in the profile. It must return quickly.
    package func onUnknownKey(_ askHeadOffice: @escaping @Sendable () -> Void) {
        gossip.observe { [weak self] event in
            guard let self, case .refused(let node, .notListed) = event else { return }
            if unknownKeys.withLock({ $0.shouldAsk(about: node, now: .now) }) { askHeadOffice() }
        }
    }

    /// Replaces the listed nodes, and checks those that are new or have moved.
    func setListed(_ listed: [NodeID: Endpoint]) {
        state.update { state in
            let previous = state.listed
            state.listed = listed
            for (node, check) in state.checks where listed[node] == nil {
                check.cancel()
                state.checks[node] = nil
            }
            state.timedOut = state.timedOut.filter { listed[$0] == previous[$0] }
            for (node, address) in listed where previous[node] != address { startCheck(of: node, &state) }
        }
    }

    private func startCheck(of node: NodeID, _ state: inout State) {
        guard state.checks[node] == nil, !state.timedOut.contains(node) else { return }
        state.checks[node] = Task { await check(node) }
    }

    private func check(_ node: NodeID) async {
        let start = ContinuousClock.now
        var check = NeighborCheck()
        var step = NeighborCheck.Step.retry(after: .zero)
        var wasRejected = false
        while case .retry(let pause) = step {
            guard (try? await Task.sleep(for: pause)) != nil else { return }
            let result = await probe(node)
            if result == .rejected, !wasRejected {
                wasRejected = true
                logger.notice("prefetching waits until the site's node \(node) has this node in its profile")
            }
            step = check.next(after: result, elapsed: .now - start)
        }
        if case .met(let settling) = step { try? await Task.sleep(for: settling) }
        guard !Task.isCancelled else { return }
        let isTimedOut = step == .timedOut
        if isTimedOut {
            logger.warning(
                "failed to reach the content of the site's node \(node), so it may cross the WAN twice; run edgenode doctor on both nodes"
            )
        }
        state.update { state in
            state.checks[node] = nil
            if isTimedOut { state.timedOut.insert(node) }
        }
    }

    private func probe(_ node: NodeID) async -> NeighborCheck.Probe {
        let member = gossip.members.first { $0.node == node && $0.state == .alive }
        guard let address = member?.endpoint ?? state.value.listed[node] else { return .unreachable }
        do throws(PeerFailure) { _ = try await connections.probeConnection(node, at: address) } catch {
            if case .refused = error { return .rejected }
            return .unreachable
        }
        if member?.isTunneled == true { return .gossiping }
        // The response also has the head of the neighbor's inventory, which gossip then fetches.
        return await gossip.tryDatagram(to: node, .usual) == nil ? .connected : .gossiping
    }
}

extension ClusterRuntime {
    /// Returns once the node has tried to reach each neighbor that its site lists.
    package func waitForNeighbors() async { await neighbors?.waitUntilChecked() }
}
