import Support
import Synchronization

/// The disk space of one file that is on the store's disk but outside the store, such as a temporary file of a delta.
/// It counts as used until this object is released.
package final class TemporarySpace: Sendable {
    private let space: SpaceAccount
    private let ingests: IngestManager
    private let isForOriginal: Bool
    private let size = Atomic<Int64>(0)

    /// - Parameter subject: the blob for whose delivery the file is needed.
    package init(in store: ChunkStore, for subject: Digest? = nil) {
        (space, ingests) = (store.space, store.ingests)
        isForOriginal = subject.map(store.environment.originals.isOriginal) ?? false
    }

    deinit { space.addTemporary(-size.load(ordering: .relaxed)) }

    /// Counts bytes that are already on the disk.
    package func adopt(_ bytes: Int64) {
        space.addTemporary(bytes)
        size.add(bytes, ordering: .relaxed)
    }

    /// Reserves bytes that are about to be written, and evicts content if necessary. The reservation leaves room for
    /// the rest of the running ingests, one of which may be the layer that the file helps to build.
    /// - Throws: `StoreError.noSpace`.
    package func grow(by bytes: Int64) async throws(StoreError) {
        try await space.reserveTemporary(
            bytes, headroom: ingests.outstandingBytes, isForOriginal: isForOriginal)
        size.add(bytes, ordering: .relaxed)
    }

    /// Like `grow`, but blocks. Never call it on a thread of the store, which eviction needs.
    package func growBlocking(by bytes: Int64) throws {
        guard try space.tryReserveTemporary(bytes, headroom: ingests.outstandingBytes) else {
            return try Self.wait { try await self.grow(by: bytes) }
        }
        size.add(bytes, ordering: .relaxed)
    }

    /// Frees space after the disk rejected a write of reserved bytes, as when a quota is exceeded.
    /// - Returns: false if nothing was freed.
    package func makeSpace(for bytes: Int64) async -> Bool { await space.makeSpace(to: bytes) }

    /// Like `makeSpace`, but blocks as `growBlocking` does.
    package func makeSpaceBlocking(for bytes: Int64) -> Bool {
        (try? Self.wait { await self.makeSpace(for: bytes) }) ?? false
    }

    private static func wait<Value: Sendable>(for body: @escaping @Sendable () async throws -> Value) throws
        -> Value
    {
        let outcome = Monitor<Result<Value, any Error>?>(nil)
        Task.detached {
            let result: Result<Value, any Error>
            do { result = .success(try await body()) } catch { result = .failure(error) }
            outcome.update { $0 = result }
        }
        let result: Result<Value, any Error> = outcome.wait { state in
            if let result = state { .done(result) } else { .until(nil) }
        }
        return try result.get()
    }
}
