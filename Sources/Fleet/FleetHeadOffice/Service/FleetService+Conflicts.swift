import FleetModel

extension FleetService {
    /// Names the rollout that moves each tag which the rollouts of these sites name at different digests.
    package func tagConflictNotes(at sites: [SiteIdentity]) -> [String] { publisher.conflictNotes(at: sites) }
}
