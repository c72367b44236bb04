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
        let names = Set(pushes.map(\.name))
        // A concurrent scan of the store would otherwise queue the pushes again.
        try await loading.locked {
            for push in pushes { try await store.removeReference(push.name) }
            let cancelled = slots.withLock { state -> [PushSlots.Slot] in
                defer { state.slots.removeAll { names.contains($0.push.name) } }
                return state.slots.filter { names.contains($0.push.name) }
            }
            for slot in cancelled { slot.outcome.fulfil(.refused(.denied("an operator cancelled the push"))) }
        }
        let others = try await Self.pushes(to: repository, in: store)
        for push in pushes { try await store.releaseBlobs(of: push, butThoseOf: others) }
        await afterCancel.withLock { $0 }?(repository.registry)
    }
}
