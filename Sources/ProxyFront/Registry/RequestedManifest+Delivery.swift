import OCI
import OCIClient
import PullThrough
import RegistryCore

/// Tells a manifest that the registry fails to deliver from a tag that it fails to resolve.
extension RequestedManifest {
    var part: FailedDeliveries.Part {
        switch reference {
        case .tag(let tag): .target(tag)
        case .digest(let digest): .manifest(digest)
        }
    }

    var audience: NamePlan.Audience { isRolledOut ? .prefetch : admitted.audience }

    /// Whether a rate limit pauses all requests to the registry.
    var isPaused: Bool { connection?.isPaused == true }

    func verdict(of failure: FetchFailure) -> NamePlan.Verdict {
        obstacleToNewTarget(failure).map { .undelivered($0) } ?? verdict(ofResponse: failure)
    }

    /// Returns nil unless the tag is known to have moved, and the failure withholds its new target.
    func obstacleToNewTarget(_ failure: FetchFailure) -> DeliveryObstacle? {
        guard isMutable, let known = manifests.failures.all(in: admitted.repository)[part]?.obstacle else {
            return nil
        }
        return known == obstacle(failure) ? known : nil
    }

    /// Records a failed fetch.
    /// - Parameter hasMoved: whether the tag was resolved, so that the failure is that of its new target.
    func note(_ failure: FetchFailure, hasMoved: Bool) {
        let failures = manifests.failures
        guard isMutable else { return failures.note(failure, of: part, in: admitted.repository) }
        let obstacle = obstacle(failure)
        // A rate limit may spread from the manifest to the HEAD requests that have shown the move.
        let isContinued = obstacle == .rateLimit && failures.all(in: admitted.repository)[part] != nil
        guard let obstacle, hasMoved || isContinued || DeliveryObstacle(statedIn: failure) != nil else {
            return failures.forget(part, in: admitted.repository)
        }
        failures.note(obstacle, reason: "\(failure)", of: part, in: admitted.repository)
    }

    /// A request that a rate limit holds back fails like one to an unreachable registry.
    private func obstacle(_ failure: FetchFailure) -> DeliveryObstacle? {
        DeliveryObstacle(failure).map { isPaused ? max($0, .rateLimit) : $0 }
    }
}
