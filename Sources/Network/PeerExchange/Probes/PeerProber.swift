package import Gossip
internal import Synchronization

internal import struct FoundationEssentials.Date

/// Probes UDP and TCP connectivity to other members in both directions, so that an operator can find out why
/// nodes cannot reach each other.
package final class PeerProber: Sendable {
    /// The minimum interval between probes requested by one member, because each costs a handshake.
    private static let pause = Duration.seconds(2)

    private let gossip: GossipService
    private let connections: PeerConnections
    private let recently = Mutex<[NodeID: ContinuousClock.Instant]>([:])

    package init(gossip: GossipService, connections: PeerConnections) {
        self.gossip = gossip
        self.connections = connections
    }

    /// Probes connectivity from this node to a member. Takes at most ten seconds and does not set `silence`.
    package func run(_ node: NodeID) async -> PeerProbeResult {
        async let datagram = gossip.tryDatagram(to: node, .usual)
        async let largest = gossip.tryDatagram(to: node, .largest)
        var trial = PeerProbeResult(clock: Date())
        do throws(PeerFailure) { trial.stream = try await connections.probeConnection(node) } catch {
            trial.streamFailure = "\(error)"
        }
        (trial.datagram, trial.largestDatagram) = await (datagram, largest)
        trial.clock = Date()
        return trial
    }

    /// Asks a member to probe connectivity back to this node.
    package func runBack(_ node: NodeID) async throws(PeerFailure) -> PeerProbeResult {
        // A second request within two seconds gets a busy reply, so retry once.
        for isLast in [false, true] {
            // The member reports when it last heard from this node, so send it a datagram just before the
            // request.
            async let _ = gossip.tryDatagram(to: node, .usual)
            try? await Task.sleep(for: .milliseconds(50))
            switch try await connections.call(
                .trial, of: node, within: .init(silence: .seconds(15), inAll: .seconds(15)))
            {
            case .ok(let bytes):
                do { return try PeerProbeResult(parsing: bytes) } catch { throw .malformed("\(error)") }
            case .busy(let pause) where !isLast:
                try? await Task.sleep(for: .milliseconds(Int64(min(pause, 3000))))
            case .busy: throw .malformed("the peer is busy with other connectivity probes")
            case .unsupported:
                throw .malformed("the peer's edgenode version cannot test the connection back to this node")
            case let other: throw .malformed("\(other)")
            }
        }
        throw .timedOut
    }

    /// Returns the time since a member's last datagram.
    package func silence(of node: NodeID) async -> Duration? { await gossip.silence(of: node) }

    /// Handles a member's request to probe connectivity to it.
    package func answer(_ node: NodeID) async -> PeerReply {
        let now = ContinuousClock.now
        let isWelcome = recently.withLock { recently in
            recently = recently.filter { now - $0.value < Self.pause }
            guard recently[node] == nil, recently.count < 16 else { return false }
            recently[node] = now
            return true
        }
        guard isWelcome else { return .busy(2000) }
        // Read this before sending pings, whose responses would reset it.
        let silence = await gossip.silence(of: node)
        var trial = await run(node)
        trial.silence = silence
        return .ok(trial.encoded)
    }
}
