import HostedLog

extension HostedContent {
    /// Commits changes while this node has the group's lock.
    ///
    /// A write-once name gets its witnesses only once they have read it. Until then it has a single one. If this
    /// node crashes in between, the others may give the name to another client, and that acknowledged write must win.
    /// - Parameter witnesses: the number of nodes that took part in the lock, including this one.
    func commit(
        to group: HostedGroup, witnesses: Int, _ plan: (HostedState) throws -> [HostedChange]
    ) async throws -> [HostedChange] {
        let changes = try await hosted.commit(witnesses: 1, plan)
        guard witnesses > 1, changes.contains(where: \.isWriteOnce) else { return changes }
        await replicator.announce(group)
        try await hosted.commit(witnesses: witnesses) { state in
            // A write from another partition that has arrived in the meantime is not replaced.
            changes.filter { $0.isWriteOnce && state.record($0.key)?.versions.map(\.value) == [$0.value] }
        }
        return changes
    }
}
