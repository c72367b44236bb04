import ChunkStore
import OCI
import RegistryCore
import Support

/// The cancellation of queued pushes by an operator. It works with or without a running queue.
extension PushBacklog {
    /// Returns the queued pushes of a repository, oldest first.
    package static func pushes(to repository: Repository, in store: ChunkStore) async throws -> [PendingPush]
    {
        try await store.references(prefix: PendingPush.prefix).compactMap { PendingPush($0) }
            .filter { $0.repository == repository }
    }

    /// Removes pushes of one repository from the queue, and releases the blobs that no other push needs. A delivery
    /// that is in progress may still succeed.
    package func cancel(_ pushes: [PendingPush], in store: ChunkStore) async throws {
        guard let repository = pushes.first?.repository else { return }
        // A concurrent scan of the store would otherwise queue the pushes again.
        try await loading.locked {
            for push in pushes { try await store.removeReference(push.name) }
            let cancelled = slots.withLock { state -> [PushSlots.Slot] in
                var cancelled: [PushSlots.Slot] = []
                for push in pushes { cancelled += state.drop(push, at: ContinuousClock.now).slots }
                return cancelled
            }
            for slot in cancelled { slot.outcome.fulfil(.refused(.denied("an operator cancelled the push"))) }
        }
        // The pushes behind a stalled one are due now.
        let wakeSignal = slots.withLock { $0.wakeSignal }
        wakeSignal.fulfil(())
        let others = try await Self.pushes(to: repository, in: store)
        if others.isEmpty { uploads.removeAll(in: repository) }
        var unused: Set<Digest> = []
        for push in pushes { unused.formUnion(try await store.listed(by: push.digest)) }
        for push in others { unused.subtract(try await store.listed(by: push.digest)) }
        try await store.releaseBlobs(Array(unused), in: repository)
        await handlers.withLock { $0.afterCancel }?(repository.registry)
    }
}
