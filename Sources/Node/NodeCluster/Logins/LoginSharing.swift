import Access
import Gossip
import Logging
import PeerExchange
import Support

/// Exchanges the hashes of verified logins with the members of this node's zone that may read private content
/// (Sources/Security/access.md).
///
/// The node sends a neighbor the changes that it lacks when this node sees a new verdict, and when the zone's members
/// change. A node without logins sends nothing.
package actor LoginSharing {
    /// What a neighbor has received.
    private struct Progress {
        /// A neighbor that has restarted may have lost its file, or run another release.
        let boot: UInt32
        var sequence = 0
    }

    /// When any of this changes, a neighbor may lack something. For example, a member that is now down may have reached
    /// only some of its neighbors.
    private struct Situation: Equatable {
        let changes: Int
        let roles: Roles
        /// The boot number of each reachable member that may receive hashes.
        var neighbors: [NodeID: UInt32] = [:]
    }

    private enum Outcome {
        case delivered(sequence: Int)
        case denied
        case failed
    }

    /// A neighbor may learn of new cluster roles a moment after this node.
    private static let attemptsIfDenied = 4
    private static let callsAtOnce = 8

    private let store: CredentialHashStore
    private let network: PeerNetwork
    private let isEnabled: @Sendable () -> Bool
    private let logger: Logger
    /// Counts the verdicts that this node has seen itself.
    private let changes = Watched(0)
    private var progress: [NodeID: Progress] = [:]

    /// - Parameter isEnabled: false while `access.offline_grace` is zero.
    package init(
        store: CredentialHashStore, network: PeerNetwork, logger: Logger,
        isEnabled: @escaping @Sendable () -> Bool
    ) {
        (self.store, self.network, self.logger, self.isEnabled) = (store, network, logger, isEnabled)
    }

    /// Starts to accept the neighbors' reports. Call it before the node serves peers or clients.
    package func start() async {
        let (credentials, changes) = (network.gossip.credentials, changes)
        let zone = Array(credentials.zone.text.utf8)
        let salt = credentials.secret.keyedHash("edgenode login salt v1", [zone], count: 16)
        await store.joinZone(salt: salt) { changes.update { $0 += 1 } }
        network.services.handle(.logins) { [weak self] request, peer in
            await self?.receive(request, from: peer) ?? .unsupported
        }
    }

    private func receive(_ request: [UInt8], from peer: PeerIdentity) async -> PeerReply {
        guard peer.mayHavePrivate, network.sharesPrivate,
            network.trustedNeighbors.contains(where: { $0.node == peer.id })
        else {
            return .denied(
                "logins are accepted only from trusted members of the zone with the cluster role private")
        }
        guard isEnabled() else { return .denied("access.offline_grace is 0s") }
        do throws(WireError) {
            await store.merge(try LoginReport.decode(request))
            return .ok([])
        } catch {
            return .denied("invalid message: \(error)")
        }
    }

    /// Sends changes to the neighbors until the task is cancelled.
    package func run() async {
        var backoff = Backoff(initial: .seconds(1), maximum: .seconds(60))
        var (last, attempts) = (Situation?.none, 0)
        var due: ContinuousClock.Instant?
        while !Task.isCancelled {
            let present = situation
            if present != last {
                backoff.reset()
                (last, attempts, due) = (present, 0, .now)
            }
            if due.map({ $0 <= .now }) == true {
                let (hasFailed, isDenied) = await sendChanges(to: present.neighbors)
                attempts += 1
                due = hasFailed || isDenied && attempts < Self.attemptsIfDenied ? .now + backoff.next() : nil
            }
            // Gossip has no event for a member that restarts quickly.
            _ = try? await changes.wait(within: .seconds(1)) { $0 != present.changes }
        }
    }

    private var situation: Situation {
        let gossip = network.gossip
        var situation = Situation(changes: changes.value, roles: gossip.roles)
        guard isEnabled(), network.sharesPrivate else { return situation }
        for member in gossip.members
        where member.zone == gossip.credentials.zone && member.roles.contains(.private)
            && (member.state == .alive || member.state == .suspect)
        {
            situation.neighbors[member.node] = member.incarnation.boot
        }
        return situation
    }

    private func sendChanges(to neighbors: [NodeID: UInt32]) async -> (hasFailed: Bool, isDenied: Bool) {
        progress = progress.filter { neighbors[$0.key] == $0.value.boot }
            .merging(neighbors.mapValues { Progress(boot: $0) }) { known, _ in known }
        var (hasFailed, isDenied) = (false, false)
        var waiting = Array(progress)[...]
        await withTaskGroup(of: (NodeID, Outcome).self) { group in
            var running = 0
            while true {
                while running < Self.callsAtOnce, let (node, known) = waiting.popFirst() {
                    running += 1
                    group.addTask { (node, await self.send(after: known.sequence, to: node)) }
                }
                guard let (node, outcome) = await group.next() else { return }
                running -= 1
                switch outcome {
                case .delivered(let sequence): progress[node]?.sequence = sequence
                case .denied: isDenied = true
                case .failed: hasFailed = true
                }
            }
        }
        return (hasFailed, isDenied)
    }

    private func send(after sequence: Int, to node: NodeID) async -> Outcome {
        let (reports, last) = await store.reports(after: sequence)
        for start in stride(from: 0, to: reports.count, by: LoginReport.countLimit) {
            let message = LoginReport.encode(reports[start...].prefix(LoginReport.countLimit))
            switch await network.call(.logins, message, at: node, within: .piece(.seconds(3))) {
            case .ok?: continue
            // An earlier release gets everything once it has been upgraded, and so restarted.
            case .unsupported?: return .delivered(sequence: .max)
            case .denied(let reason)?:
                logger.debug("peer \(node) refused the hashes of logins: \(reason)")
                return .denied
            default: return .failed
            }
        }
        return .delivered(sequence: max(sequence, last))
    }
}
