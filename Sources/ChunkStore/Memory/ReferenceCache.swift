import Support
import Synchronization

/// A compact in-memory table of as many of the store's names as fit, with the data needed to serve a hit
/// without a database query.
///
/// It is filled in the background once many different names are requested, and is updated on every commit.
/// Other names are looked up in the index on disk.
final class ReferenceCache: Sendable {
    private final class Shard: Sendable {
        let names: Mutex<ReferenceCacheShard>
        init(limit: Int) { names = Mutex(ReferenceCacheShard(limit: limit)) }
    }

    /// Sharding keeps event loops from contending, and shortens the pause while a shard grows.
    private let shards: [Shard]
    private let changes: ChangeCounters
    private let skippedPrefixes: [String]
    private let round = Atomic<UInt8>(0)

    /// - Parameters:
    ///   - limit: the maximum size in bytes; 0 disables the cache.
    ///   - changes: incremented on every change of a name, atomically with the change in this cache.
    init(limit: Int, skipping skippedPrefixes: [String], changes: ChangeCounters) {
        self.skippedPrefixes = skippedPrefixes
        let count = limit < 1 << 20 ? 1 : 64
        shards = (0..<count).map { _ in Shard(limit: limit / count) }
        self.changes = changes
    }

    /// The current change counts. Read them before querying the index and pass them to `load`.
    var versions: [UInt32] { changes.all }

    private static func key(_ name: ReferenceName) -> ReferenceCacheShard.Key {
        var hasher = Hasher()
        var text = name.text
        text.withUTF8 { hasher.combine(bytes: UnsafeRawBufferPointer($0)) }
        return ReferenceCacheShard.Key(
            first: UInt64(bitPattern: Int64(name.hashValue)),
            second: UInt64(bitPattern: Int64(hasher.finalize())))
    }

    private func shard(_ key: ReferenceCacheShard.Key) -> Shard {
        shards[Int(key.second >> 58) & (shards.count - 1)]
    }

    private func isSkipped(_ name: ReferenceName) -> Bool { skippedPrefix(of: name) != nil }

    /// Returns the prefix for which a name is left out of this cache, if there is one.
    func skippedPrefix(of name: ReferenceName) -> String? {
        skippedPrefixes.first { name.text.utf8.starts(with: $0.utf8) }
    }

    /// - Returns: the cached reference, and whether the access should be counted.
    func use(_ name: ReferenceName, at now: Int64) -> (CachedReference, counts: Bool)? {
        let (key, round) = (Self.key(name), round.load(ordering: .relaxed))
        return shard(key).names.withLock { $0.use(key, at: now, round: round) }
    }

    func usePublicRecord(_ name: ReferenceName, at now: Int64) -> (
        RecordLocation, RecordVerifier, counts: Bool
    )? {
        let (key, round) = (Self.key(name), round.load(ordering: .relaxed))
        return shard(key).names.withLock { $0.usePublicRecord(key, at: now, round: round) }
    }

    func cached(_ name: ReferenceName) -> CachedReference? {
        let key = Self.key(name)
        return shard(key).names.withLock { $0.cached(key) }
    }

    /// Returns a name's last access time, or nil if the name is not cached.
    func lastUse(_ name: ReferenceName) -> Int64? {
        let key = Self.key(name)
        return shard(key).names.withLock { $0.lastUse(key) }
    }

    /// Records that a name's record was verified against its digest.
    func setSeal(_ seal: UInt32, of name: ReferenceName, at location: RecordLocation) {
        let key = Self.key(name)
        shard(key).names.withLock { $0.setSeal(seal, of: key, at: location) }
    }

    /// Starts a new round of access counting, after the previous accesses were collected.
    func beginRound() { round.wrappingAdd(1, ordering: .relaxed) }

    // MARK: changes

    /// Caches a committed reference.
    func commit(_ cached: CachedReference, as name: ReferenceName, at now: Int64) {
        if isSkipped(name) { return changes.raise(name) }
        let key = Self.key(name)
        shard(key).names.withLock { names in
            changes.raise(name)
            names.insert(cached, for: key, at: now)
        }
    }

    func remove(_ name: ReferenceName) {
        let key = Self.key(name)
        shard(key).names.withLock { names in
            changes.raise(name)
            names.remove(key)
        }
    }

    /// Caches the result of an index lookup, unless the name has changed since `version`.
    func fill(_ cached: CachedReference, as name: ReferenceName, at now: Int64, version: UInt32) {
        if isSkipped(name) { return }
        let key = Self.key(name)
        shard(key).names.withLock { names in
            guard changes.count(slot: ChangeCounters.slot(name)) == version else { return }
            names.insert(cached, for: key, at: now)
        }
    }

    /// Like `fill`, for bulk loading the index.
    /// - Parameter versions: the change counts from before the index was read.
    /// - Returns: false if the cache is full.
    func load(_ cached: CachedReference, as name: ReferenceName, usedAt used: Int64, versions: [UInt32])
        -> Bool
    {
        if isSkipped(name) { return true }
        let key = Self.key(name)
        return shard(key).names.withLock { names in
            let slot = ChangeCounters.slot(name)
            guard changes.count(slot: slot) == versions[slot] else { return true }
            return names.load(cached, for: key, usedAt: used)
        }
    }

    /// Clears the cache after the index was replaced.
    func removeAll() {
        changes.raiseAll()
        for shard in shards { shard.names.withLock { $0.removeAll() } }
    }
}
