import FleetModel
import FleetPack
import Gossip
import Logging
import PeerExchange
import Support
import Upstream

/// Fetches the signed lists that a reply offers, and returns those that it asks for.
extension Reporter {
    /// A list that was offered but not accepted.
    struct Rejection {
        let serial: UInt64
        let reason: String
        let retry: ContinuousClock.Instant
    }

    /// Accepts a list from any source if its signer is trusted and it is the newest.
    @discardableResult
    nonisolated func accept(_ signed: SignedRollout) async throws -> Bool {
        guard signed.signer == key.id || environment.value.trusts(signed.signer) else {
            throw RolloutLibrary.Refusal(
                description:
                    "the signer is not trusted: set fleet.trusted_keys = [\"\(signed.signer)\"] on this node"
                    + (environment.value.node.cluster == nil
                        ? "" : ", or grant the signer the cluster role rollout"))
        }
        return try await library.add(signed)
    }

    /// Uploads the lists that a restored head office asks for, and the removals of rollouts that it offers again.
    /// - Parameter retries: when to repeat each upload that has failed.
    func returnLists(
        for reply: SyncReply, to uplink: Uplink, _ retries: inout [String: ContinuousClock.Instant]
    ) async {
        retries = retries.filter { $0.value > clock.now }
        guard reply.profileHash != nil else { return }
        for (name, list) in library.lists.value where retries[name] == nil {
            guard reply.wanted.contains(name) || reply.offers[name] ?? .max < list.rollout.serial else {
                continue
            }
            do { try await uplink.upload(list, environment.value) } catch {
                logger.debug("failed to return rollout \(name) to the head office: \(error)")
                // The head office refuses for good the lists that others have signed.
                let isRefused = if case .refused(let refusal) = error { refusal.status == 403 } else { false }
                retries[name] = clock.now + interval * (isRefused ? 2880 : 20)
            }
        }
    }

    /// The profile's labels, time zone and settings decide how to install the offered lists. The wait is limited,
    /// because the hashes never match if the head office's release has added fields.
    private func waitForProfile(in reply: SyncReply) async throws {
        guard let hash = reply.profileHash, !reply.offers.isEmpty else { return }
        let isApplied: @Sendable (FleetEnvironment) -> Bool = {
            $0.profileHash == nil || $0.profileHash == hash || $0.baseProfileHash == hash
                || $0.node.hasSavedProfile(hash)
        }
        let deadline = clock.now + max(.seconds(10), interval)
        // A new receipt is saved without a change of the environment.
        while clock.now < deadline, !isApplied(environment.value) {
            _ = try await environment.wait(
                within: .milliseconds(250), clock: clock.monotonic, until: isApplied)
        }
    }

    func fetchLists(in reply: SyncReply, from uplink: Uplink) async throws {
        try await waitForProfile(in: reply)
        // The nodes of a head office replicate their rollouts instead of installing them.
        if case .member(let node) = uplink, environment.value.isHeadOfficePeer(node) { return }
        await agent.noteOffers(Set(reply.offers.keys))
        for (name, serial) in reply.offers {
            do {
                let bytes = try await uplink.get(
                    "\(CompressedList.queryField)=1&rollout=\(name)", limit: SignedRollout.byteLimit,
                    environment.value)
                let list = try await CompressedList.decompress(bytes, limit: SignedRollout.byteLimit)
                let signed = try SignedRollout(parsing: list)
                // A copy of a head office can sign lists too, and they would reach all sites without approval.
                guard signed.signer != key.id || !environment.value.inventory.exists else {
                    throw RolloutLibrary.Refusal(
                        description:
                            "a head office takes its own lists only from its sites; see edgenode fleet")
                }
                try await accept(signed)
                rejections[name] = nil
            } catch let error
                where !(error is UpstreamFailure || error is PeerFailure || error is CancellationError)
            {
                if rejections[name] == nil { logger.warning("rollout \(name) is not accepted: \(error)") }
                // The node reports the serial until then, so that the list is not offered at every interval.
                let retry = clock.now + interval * 10
                if rejections.count < Rollout.countLimit || rejections[name] != nil {
                    rejections[name] = Rejection(serial: serial, reason: "\(error)", retry: retry)
                }
            }
        }
    }
}
