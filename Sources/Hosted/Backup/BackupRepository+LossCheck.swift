import Replication
import Support

extension BackupRepository {
    /// Throws if an older snapshot has content of which the newest has no record, not even a deletion. The node has then
    /// lost its store, and the older snapshot may be the last copy.
    func checkNothingIsLost(byDeleting numbers: [Int], newest: Int?) async throws {
        guard let newest, !numbers.isEmpty else { return }
        let current = try await snapshot(newest)
        for number in numbers.sorted(by: >) {
            guard let older = try await intactSnapshot(number),
                current.time - older.time < ReplicatedContent.tombstoneLifetime.components.seconds,
                let lost = older.index.names.first(where: { current.index.state.record($0) == nil })
            else { continue }
            throw CommandFailure(
                .incomplete,
                "snapshot \(number) has \(lost), which this node neither has nor has deleted, so its store may be lost; "
                    + "run edgenode restore --snapshot \(number), or remove that snapshot's file from \(path)/snapshots"
            )
        }
    }
}
