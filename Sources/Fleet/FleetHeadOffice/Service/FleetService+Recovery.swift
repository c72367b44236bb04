import Access
import FleetModel
import FleetSite
import Gossip
import HTTPFront
import NIOCore
import Support

/// After a restore, enrolled sites return the lists that the head office has lost.
extension FleetService {
    /// Returns the names of the rollouts of which a site has a newer list than this node.
    func lostLists(in report: NodeReport) -> [String] {
        let lists = library.lists.value
        return report.rollouts.filter { $1.serial > lists[$0]?.rollout.serial ?? 0 }.keys.sorted()
    }

    /// Accepts the list in a request's body if a node of this head office has signed it.
    func recoverList(from request: Request) async throws -> Response {
        guard environment.access.site(of: request) != nil else {
            return .text(.forbidden, "only an enrolled site may return a list")
        }
        var bytes = request.body.map { Array($0.readableBytesView) } ?? []
        while bytes.count <= SignedRollout.byteLimit, let part = try await request.upload?.next() {
            bytes += part.readableBytesView
        }
        if let signer = SignedRollout.claimedSigner(of: bytes), signer != node,
            !environment.isHeadOfficePeer(signer)
        {
            return .text(.forbidden, "the list was not signed by this head office")
        }
        let signed = try SignedRollout(parsing: bytes)
        if signed.rollout.serial > site.list(named: signed.rollout.name)?.rollout.serial ?? 0 {
            do { try await replicator.exclusively { try await self.publisher.recover(signed.rollout) } } catch
            {
                return .text(.internalServerError, "failed to recover the list: \(error)")
            }
        }
        return .text(.ok, "ok")
    }
}
