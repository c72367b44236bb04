import ChunkStore
import HostedLog
import OCI
import PullThrough
import Replication
import Support
import Synchronization

/// Sends the steps of uploads to the peers that have them, so that clients can push through a load balancer.
final class UploadRelayClient: Sendable {
    /// How long the owner of an upload may be silent. This includes the time to send it a piece.
    private static let timeout = Duration.seconds(10)
    /// A peer refuses more than 64 concurrent calls, and replication needs its share.
    private static let callsPerPeer = 16

    private let replicator: Replicator
    private let slots = Mutex<[PeerName: [AsyncMutex]]>([:])

    init(_ replicator: Replicator) { self.replicator = replicator }

    /// Asks the peers for an upload.
    /// - Returns: the peer that has it and the number of bytes received, or nil if no reachable peer has it.
    func owner(of id: UploadID, in repository: Repository) async -> (peer: PeerName, count: Int64)? {
        let peers = await replicator.peersToAsk(about: HostedGroup(repository))
        return await withTaskGroup(of: (PeerName, UploadRelayReply?).self) { tasks in
            for peer in peers {
                tasks.addTask {
                    (peer, await self.send(.status, of: id.description, in: repository, to: peer))
                }
            }
            // A silent peer must not delay the uploads of the others.
            defer { tasks.cancelAll() }
            for await case (let peer, .done(let count, _)?) in tasks { return (peer, count) }
            return nil
        }
    }

    /// Sends a step and waits for its result, however long the peer works on it.
    /// - Returns: nil if the peer is unreachable; never `pending`.
    func send(
        _ step: UploadRelayRequest.Step, of upload: String, in repository: Repository, to peer: PeerName
    ) async -> UploadRelayReply? {
        var request = UploadRelayRequest(
            number: .random(in: 0 ... .max), repository: repository.description, upload: upload, step: step)
        while !Task.isCancelled {
            guard let bytes = await call(request, at: peer), let reply = try? UploadRelayReply(parsing: bytes)
            else { return nil }
            guard case .pending = reply else { return reply }
            request.step = .poll
        }
        return nil
    }

    private func call(_ request: UploadRelayRequest, at peer: PeerName) async -> [UInt8]? {
        let slots = slots.withLock { slots in
            let known = slots[peer] ?? (0..<Self.callsPerPeer).map { _ in AsyncMutex() }
            slots[peer] = known
            return known
        }
        return await slots[Int(request.number % UInt64(slots.count))].locked {
            guard !Task.isCancelled else { return nil }
            return await replicator.call(.upload(request.encoded), at: peer, silence: Self.timeout)
        }
    }
}
