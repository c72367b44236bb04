import Support
import Synchronization

/// Verifies deduplicated blobs before they are read after an index rebuild. Their recipes name chunks by
/// number, and the recovered numbers may be wrong.
final class RecipeVerifier: Sendable {
    private struct State {
        /// The `SQLiteConnection.rebuilt` value of the index under which the blobs were verified.
        var index: Int64?
        /// The verified blobs. An evicted entry is verified again.
        var proven = SieveCache<Digest, Void>(limit: 4096)
    }
    private let state = Mutex(State())
    /// Makes concurrent requests for a blob read it only once, and keeps threads free for other work.
    private let gate = AsyncMutex()

    /// Reads and verifies the whole blob unless it is already verified.
    /// - Parameter continues: polled after each chunk; returning false stops the verification.
    /// - Throws: `StoreError.damaged` if the recipe produces different data, or `.closed` if stopped.
    func demand(
        _ reader: PackRecipeReader, rebuilt index: Int64, on threads: BlockingPool,
        while continues: @escaping @Sendable () -> Bool
    ) async throws {
        let blob = reader.recipe.blob
        if isVerified(blob, in: index) { return }
        try await gate.locked {
            if isVerified(blob, in: index) { return }
            let found = try await threads.run { try reader.digest { _ in continues() } }
            guard let found else { throw StoreError.closed }
            guard found == blob else {
                throw StoreError.damaged(
                    blob,
                    what: "rebuilding the deduplicated blob produced different data, with the digest \(found)"
                )
            }
            state.withLock { state in
                if state.index == index { _ = state.proven.insert((), for: blob, cost: 1) }
            }
        }
    }

    private func isVerified(_ blob: Digest, in index: Int64) -> Bool {
        state.withLock { state in
            if state.index != index { state = State(index: index) }
            return state.proven.value(for: blob) != nil
        }
    }
}
