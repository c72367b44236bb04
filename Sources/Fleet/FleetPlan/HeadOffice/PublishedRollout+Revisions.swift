import FleetModel

extension PublishedRollout {
    /// Whether a new machine should follow a site's record. One whose revision is no longer held may be impossible to fetch,
    /// so the machine does better with the newest list, unless the site has rejected that content.
    package func canRestore(_ record: ReleaseRecord, beside list: Rollout) -> Bool {
        let isHeld = history.contains { $0.id == record.active }
        guard let rollback = record.rollback else { return isHeld }
        guard let rejected = revision(withID: rollback.newest) else { return false }
        let isOffered = [list, list.releasedRevision].contains { $0?.content == rejected.content }
        return isHeld || isOffered && revision(withID: record.active) != nil
    }

    /// Returns an earlier revision that a site's record names, so that a node which has never had it can verify it.
    /// The result is nil if the log no longer has it, or if it had modules and no held revision has the same content.
    package func revision(withID id: UInt64) -> Rollout? {
        guard let entry = log?.first(where: { $0.id == id }), let name = history.last?.name else {
            return nil
        }
        let held =
            history.first { $0.id == id }
            ?? history.first { RolloutHistory.Revision($0).hasContent(of: entry) }
        guard held != nil || entry.modules.isEmpty else { return nil }
        var content = held?.content ?? Rollout.Content()
        content.images = entry.images
        content.settings = entry.settings

        var revision = Rollout(name, after: nil, content, entry.delivery, now: entry.created)
        revision.revision = entry.revision
        revision.id = id
        revision.serial = id
        revision.restores = entry.restores
        revision.promoted = entry.outcome != .candidate && entry.outcome != .withdrawn
        return revision
    }
}

extension RolloutHistory.Revision {
    fileprivate func hasContent(of other: Self) -> Bool {
        images == other.images && modules == other.modules && settings == other.settings
    }
}
