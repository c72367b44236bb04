import HostedLog

extension ReplicatedContent {
    /// Commits changes while this node has the group's lock.
    ///
    /// A write-once name gets its witnesses only once they have read it. Until then it has a single one. If this
    /// node crashes in between, the others may give the name to another client, and that acknowledged write must win.
    func commit(
        to group: HostedGroup, under lock: GroupLock, _ plan: (LogState) throws -> [HostedChange]
    ) async throws -> [HostedChange] {
        try await lock.bucket?.renewIfNeeded()
        let changes = try await hosted.commit(witnesses: 1) { state in
            guard lock.bucket?.isExpired != true else { throw ReplicationError.busy(group) }
            return try plan(state)
        }
        guard await lock.bucket?.save(changes) != false, lock.witnesses > 1,
            changes.contains(where: \.isWriteOnce)
        else { return changes }
        await replicator.announce(group)
        let confirmed = try await hosted.commit(witnesses: lock.witnesses) { state in
            // A write from another partition that has arrived in the meantime is not replaced.
            changes.filter { $0.isWriteOnce && state.record($0.key)?.versions.map(\.value) == [$0.value] }
        }
        guard await lock.bucket?.save(confirmed) == true else { return changes }
        // If the bucket's lock expired, another node may have been given the name.
        let kept = hosted.read { state in confirmed.count { state.record($0.key)?.value == $0.value } }
        guard kept == changes.count(where: \.isWriteOnce) else { throw ReplicationError.busy(group) }
        return changes
    }
}
