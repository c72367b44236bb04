import FleetModel

extension PublishedRollout {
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
