package import Gossip
internal import Support

extension PeerNetwork {
    /// Tunnels a request to the nearest parent and returns its response.
    /// - Parameter timeout: how long to wait for each parent.
    /// - Throws: the `PeerFailure` of the last parent tried, or `.unknown` if there is no parent.
    package func tunnel(
        _ request: TunneledRequest, timeout: Duration
    ) async throws(PeerFailure) -> (reply: TunneledResponse, node: NodeID) {
        let parents = gossip.members.filter(\.isParent)
        let unreachable = parents.filter { $0.state == .dead }.map(\.node)
        var failure = PeerFailure.unknown
        for node in Self.candidates(
            of: parents.map(\.node), unreachable: unreachable, nearest: await gossip.nearest())
        {
            do throws(PeerFailure) {
                return (try await tunnel(request, at: node, until: clock.now + timeout), node)
            } catch {
                failure = error
            }
        }
        throw failure
    }

    /// Returns the parents to try, in order: the reachable ones, nearest first. If none is reachable, returns
    /// one unreachable parent, because a request detects a restored WAN link sooner than gossip does.
    package static func candidates(of parents: [NodeID], unreachable: [NodeID], nearest: [NodeID]) -> [NodeID]
    {
        let reached = nearest.filter(parents.contains)
        return reached.isEmpty ? unreachable.randomElement().map { [$0] } ?? [] : reached
    }

    /// Tunnels a request to one member.
    package func tunnel(
        _ request: TunneledRequest, at node: NodeID, until deadline: ContinuousClock.Instant
    ) async throws(PeerFailure) -> TunneledResponse {
        while true {
            switch try await caller.call(.tunnel(request), of: node, within: .piece(.seconds(3))) {
            case .ok(let bytes):
                do { return try TunneledResponse(parsing: bytes) } catch { throw .malformed("\(error)") }
            case .busy(let pause):
                guard clock.now < deadline, !Task.isCancelled else { throw .timedOut }
                try? await clock.sleep(for: .milliseconds(Int64(min(pause, 5000))))
            case .notCached, .unsupported:
                throw .refused(
                    "the peer does not fetch from upstream for other nodes; check its cluster.parent")
            case .denied(let reason), .failed(let reason): throw .refused(reason)
            }
        }
    }
}
