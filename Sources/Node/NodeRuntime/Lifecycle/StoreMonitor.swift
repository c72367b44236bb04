import ChunkStore
import Logging
import NodeConfig
import Problems
import StatusReport
import Support
import Synchronization

/// Follows the store for the status: its totals, its evictions, and its problems.
package final class StoreMonitor: Sendable {
    private struct State {
        var evictedObjects = 0
        var evictedBytes: Int64 = 0
        /// Why the last read of the totals, or of the cached images, has failed.
        var totalsFailure: String?
        var imagesFailure: String?
    }

    private let store: ChunkStore
    private let state = Mutex(State())
    private let logger: Logger

    init(_ store: ChunkStore, host: (any ContentHost)?, metrics: Metrics, logger: Logger) {
        self.store = store
        self.logger = logger
        store.observe { [weak self, weak host] event in
            switch event {
            case .evicted(_, let size): self?.countEviction(of: size)
            case .damaged(let digest, let reason, let names):
                metrics.damaged.add()
                self?.recordCorruption(of: digest, reason: reason, names: names, host: host)
            case .deduplicated: metrics.deduplicated.add()
            case .irreproducible(_, let reason): metrics.irreproducible.add(reason)
            case .alarm(let text): logger.critical("\(text)")
            case .published, .removed, .rehydrated, .packRewritten, .named, .unnamed, .offerChanged: break
            }
        }
        logger.problems.watch(.storeWrites) { [weak store] in
            guard let reason = store?.refusal else { return [] }
            return [Problem(.storeNotWritable, ["reason": reason])]
        }
        logger.problems.watch(.node("store reads")) { [weak self] in
            guard let reason = self?.readFailure else { return [] }
            return [Problem(.storeUnreadable, ["reason": reason])]
        }
    }

    /// Returns nil if the index cannot be read, which is then a problem.
    package func status() async -> NodeStatus.Store? {
        // A node that nobody asks for its images must recover too.
        if state.withLock({ $0.imagesFailure != nil }) { _ = await cachedImages() }
        guard let totals = await read(\.totalsFailure, { try await store.totals() }) else { return nil }
        let counts = state.withLock { $0 }
        var status = NodeStatus.Store(
            bytes: totals.usedBytes, capacity: store.configuration.capacity, objects: totals.objects,
            references: totals.references, evictedObjects: counts.evictedObjects,
            evictedBytes: counts.evictedBytes)
        let disk = await DiskAllowance.of(store.configuration.directory)
        status.diskBytes = disk?.total
        status.diskFreeBytes = disk?.free
        return status
    }

    /// Returns the totals of each registry, or nil if the index cannot be read, which is then a problem.
    func cachedImages() async -> [String: CachedImageTotals]? {
        await read(\.imagesFailure) { try await store.cachedImages() }
    }

    /// A shortfall is no problem by itself: it becomes one when a write is refused.
    func guaranteeCheck() async -> NodeStatus.Check? {
        let size = store.configuration.guaranteedSize
        guard size > 0, let limit = try? await store.sizeLimit() else { return nil }
        let capacity = store.configuration.highWater * Double(store.configuration.capacity)
        let cause = capacity > 0 && limit >= Int64(capacity) ? "store.capacity" : "other data on the disk"
        let summary =
            limit >= size
            ? "\(ByteSize.rounded(size)) available"
            : "not met: \(cause) limits the store to \(ByteSize.rounded(limit)) of \(ByteSize.rounded(size))"
        return NodeStatus.Check(name: "guarantee", summary: summary, problem: nil)
    }

    private var readFailure: String? { state.withLock { $0.totalsFailure ?? $0.imagesFailure } }

    private func read<Value>(_ failure: WritableKeyPath<State, String?>, _ body: () async throws -> Value)
        async -> Value?
    {
        do {
            let value = try await body()
            state.withLock { $0[keyPath: failure] = nil }
            return value
        } catch {
            // A caller that has gone away says nothing about the store.
            if !Task.isCancelled { state.withLock { $0[keyPath: failure] = "\(error)" } }
            return nil
        }
    }

    private func countEviction(of size: Int64) {
        state.withLock { state in
            state.evictedObjects += 1
            state.evictedBytes += size
        }
    }

    private func recordCorruption(
        of digest: Digest, reason: String, names: [ReferenceName], host: (any ContentHost)?
    ) {
        let ofCache = Problem(
            .cachedContentCorrupt, subject: "\(digest)", ["names": Self.owners(of: names), "reason": reason])
        guard let host, host.isOriginal(digest, names: names) else {
            return logger.problems.record(ofCache)
        }
        // Finding the affected tags reads the store, which an observer must not do.
        Task {
            let events = await host.events(ofCorrupt: digest, reason: reason, names: names)
            // Without any, the hosted content has been deleted since.
            for event in events.isEmpty ? [ofCache] : events { logger.problems.record(event) }
        }
    }

    /// Names the images and modules that refer to a blob.
    private static func owners(of names: [ReferenceName]) -> String {
        let owners = names.map { name in
            // The content kind precedes the first slash, and a blob's digest follows the last @.
            let words = name.text.split(separator: "/", maxSplits: 1).last ?? ""
            return String(words.firstRange(of: "@sha").map { words[..<$0.lowerBound] } ?? words)
        }
        return owners.isEmpty ? "the cache" : abridged(Set(owners).sorted(), to: 1)
    }
}
