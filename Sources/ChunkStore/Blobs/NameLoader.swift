import Support
import Synchronization

/// Loads all names from the index into memory once many different ones have been requested.
final class NameLoader: Sendable {
    private let environment: StoreEnvironment
    private let index: StoreIndex
    private let cache: HotCache
    /// The number of name lookups that went to the index on disk.
    private let nameReads = Atomic(0)

    init(environment: StoreEnvironment, index: StoreIndex, cache: HotCache) {
        self.environment = environment
        self.index = index
        self.cache = cache
    }

    /// Names loaded per step, so that other work can run in between.
    private static let stepNames = 1000
    /// After this many lookups on disk, all names are loaded. A lightly used node stays below this number and
    /// saves the memory.
    private static let askedFor = 256

    /// Counts a name lookup that went to the index on disk.
    func noteNameRead() {
        guard nameReads.add(1, ordering: .relaxed).newValue == Self.askedFor else { return }
        Task {
            var last: String? = ""
            // Reads fail once the store is closed, which ends the loop.
            while let name = last {
                last = try? await environment.pool.run { try self.loadNames(after: name) }
            }
            try? await environment.pool.run { self.index.readers.endWalk() }
        }
    }

    /// Loads the next batch of names from the index into memory. Blocks.
    /// - Returns: the name to continue after, or nil if all names are loaded or the cache is full.
    func loadNames(after name: String) throws -> String? {
        if index.suspectReason != nil { return nil }
        let versions = cache.names.versions
        let found = try index.readers.readHere(isStep: true) {
            try $0.placedReferences(after: name, limit: Self.stepNames)
        }
        let now = environment.clock.milliseconds()
        for (reference, location, used) in found {
            let isTaken = cache.names.load(
                CachedReference(reference, at: location), as: reference.name, usedAt: min(used, now),
                versions: versions
            )
            if !isTaken { return nil }
        }
        guard found.count == Self.stepNames, let last = found.last?.reference.name else { return nil }
        // Jump over a range of names that are not cached. It can be half of the index.
        guard let prefix = cache.names.skippedPrefix(of: last) else { return last.text }
        let end = prefix + "\u{10FFFF}"
        return last.text.utf8.lexicographicallyPrecedes(end.utf8) ? end : last.text
    }

    /// Clears the cached names after the index that they came from was replaced.
    func forgetNames() {
        cache.names.removeAll()
        nameReads.store(0, ordering: .relaxed)
    }
}
