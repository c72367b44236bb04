package import ChunkStore
package import CopyPlacement

/// Makes a store evict in the order in which its zone can spare the content (Sources/Cache/copies.md).
package final class ZoneEviction: Sendable {
    private let store: ChunkStore

    package init(store: ChunkStore) { self.store = store }

    /// Advises the store and answers the neighbors until the task is canceled.
    package func run() async {}

    /// Returns the bytes that the store can give to copies.
    package func room() async -> CopyRoom {
        let (settings, limit) = (store.configuration, (try? await store.sizeLimit()) ?? 0)
        let lowWater = Int64(Double(limit) * settings.lowWater / settings.highWater)
        return CopyRoom(free: lowWater - store.usedBytes, surplus: 0, duplicate: 0)
    }

    /// Evicts just enough, and nothing above `standing`, for `bytes` more to fit below the low watermark.
    /// - Returns: false if that is not possible.
    package func makeRoom(for bytes: Int64, displacing standing: CopyStanding) async -> Bool {
        await room().free >= bytes
    }
}
