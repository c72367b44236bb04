import HostedLog
import PeerExchange
import PullThrough
import Support

/// Finds the blobs of deleted content on peers. A peer with a bucket uploads them before it lists them, because the
/// requester can write its records only once the bucket has the blobs again.
extension Replicator {
    private static let recoverySilence = Duration.seconds(10)
    /// How long a request waits for the uploads before the reply says that the node is busy.
    private static let recoveryPoll = Duration.seconds(8)

    /// Returns those of the blobs that the peer stores, or nil if it does not answer.
    func recover(_ digests: [Digest], of group: HostedGroup, at peer: PeerName) async -> [HostedBlob]? {
        let request = ReplicationRequest.recover(group, digests).encoded
        let deadline = ContinuousClock.now + Self.storeTimeout
        while .now < deadline {
            // Release 0.3.0 refuses the request, for which `call` would count it as unreachable.
            switch await client?.callHosting(request, at: peer, silence: Self.recoverySilence) {
            case .ok(let bytes)?: return await parse(bytes, from: peer, as: LocateReply.init(parsing:))?.blobs
            case .busy?: guard (try? await clock.sleep(for: .milliseconds(100))) != nil else { return nil }
            default: return nil
            }
        }
        return nil
    }

    func answerRecovery(of digests: [Digest], in group: HostedGroup) async throws -> PeerReply {
        let blobs = try await hosted.recoverable(hosted.tables.isReplicated(group) ? digests : [])
        let reply = PeerReply.ok(LocateReply(blobs).encoded)
        guard let bucket, !blobs.isEmpty else { return reply }
        let result = try? await recoveries.run(Set(blobs), within: Self.recoveryPoll) {
            do { try await bucket.repair(blobs) } catch { return .failed("\(error)") }
            return reply
        }
        return result?.0 ?? .busy(100)
    }
}
