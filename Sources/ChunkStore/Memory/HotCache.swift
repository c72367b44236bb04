import Support
import Synchronization

/// The memory cache that answers lookups without a database query or disk wait. It holds names, small
/// objects, open files and uncommitted writes. Every call holds locks for less than a microsecond.
final class HotCache: Sendable {
    private struct State {
        var objects: SieveCache<Digest, CachedObject>
        var files: SieveCache<Digest, CachedObject>
        var references: SieveCache<ReferenceName, Reference>
        var pendingObjects: [Digest: (object: StoredObject, uses: Int)] = [:]
        var pendingReferences: [ReferenceName: (reference: Reference, uses: Int)] = [:]
        var absences = NegativeLookupCache()
        var comparisons = RecentVerifications()
        var touches = Accesses()

        /// Records an access to a name served by `ReferenceCache`. If there are very many in a minute, the
        /// first ones serve as a sample.
        mutating func sample(_ name: ReferenceName, _ digest: Digest?, now: Int64) {
            guard touches.count < Accesses.limit else { return }
            touches.references[name] = now
            if let digest { touch(digest, now: now) }
        }

        mutating func touch(_ digest: Digest, times: Int64 = 1, now: Int64) {
            // Use a single dictionary lookup, because this runs on every hit.
            touches.blobs[digest, default: Touch()].count(hits: times, at: now)
        }
    }
    private let state: Mutex<State>
    /// Incremented on every change of a key, so that a reader that queried the index before the change does
    /// not cache a stale result after it.
    private let changes = ChangeCounters()
    let names: ReferenceCache
    private let packFiles: PackFiles
    private let clock: StoreClock

    init(limits: StoreConfiguration.MemoryLimits, packFiles: PackFiles, clock: StoreClock) {
        names = ReferenceCache(limit: limits.nameBytes, skipping: limits.skippedPrefixes, changes: changes)
        self.packFiles = packFiles
        self.clock = clock
        state = Mutex(
            State(
                objects: SieveCache(limit: limits.objectBytes), files: SieveCache(limit: limits.openFiles),
                references: SieveCache(limit: limits.references)))
    }

    func object(_ digest: Digest) -> StoredObject? {
        let (now, isUse) = (clock.milliseconds(), StoreUse.isRecorded)
        let cached = state.withLock { state -> CachedObject? in
            guard let cached = Self.find(digest, in: &state) else { return nil }
            if isUse { state.touch(digest, now: now) }
            return cached
        }
        return cached.flatMap { sound($0, now) }
    }

    func reference(_ name: ReferenceName) -> (Reference, StoredObject?)? {
        let (now, isUse) = (clock.milliseconds(), StoreUse.isRecorded)
        let found = state.withLock {
            state -> (reference: Reference, cached: CachedObject?, isPending: Bool)? in
            let pending = state.pendingReferences[name]?.reference
            guard let found = pending ?? state.references.value(for: name) else { return nil }
            if isUse { state.touches.references[name] = now }
            let cached = Self.find(found.digest, in: &state)
            if isUse, cached != nil { state.touch(found.digest, now: now) }
            return (found, cached, pending != nil)
        }
        guard let found else { return named(name, now, isUse: isUse) }
        if let cached = found.cached { return (found.reference, sound(cached, now)) }
        // The object is not in this cache, but may still be in the page cache.
        return (found.isPending ? nil : named(name, now, isUse: isUse)) ?? (found.reference, nil)
    }

    /// Looks a name up in `ReferenceCache`. Also returns nil if the lookup would wait for the disk.
    private func named(_ name: ReferenceName, _ now: Int64, isUse: Bool) -> (Reference, StoredObject?)? {
        let found = isUse ? names.use(name, at: now) : names.cached(name).map { ($0, counts: false) }
        guard let (cached, counts) = found else { return nil }
        switch cached.blob {
        case .other(let digest, let size):
            let object = state.withLock { state in
                let object = Self.find(digest, in: &state)
                // An object that is not in memory is counted when it is opened.
                if counts { state.sample(name, object?.object.digest, now: now) }
                return object
            }
            return (cached.reference(name, to: digest, size: size), object.flatMap { sound($0, now) })
        case .record(let location, let proof):
            guard let object = read(name, at: location, proof, counts: counts, now) else { return nil }
            return (cached.reference(name, to: object.digest, size: object.size), object)
        }
    }

    func publicObject(_ name: ReferenceName) -> StoredObject? {
        let now = clock.milliseconds()
        guard state.withLock({ $0.pendingReferences[name] == nil }),
            let (location, proof, counts) = names.usePublicRecord(name, at: now)
        else { return nil }
        return read(name, at: location, proof, counts: counts, now)
    }

    /// Reads a name's record from the page cache.
    /// - Parameter counts: whether the access is recorded.
    private func read(
        _ name: ReferenceName, at location: RecordLocation, _ proof: RecordVerifier, counts: Bool,
        _ now: Int64
    ) -> StoredObject? {
        guard let (object, seal) = packFiles.objectNow(location, proof) else { return nil }
        if proof != .seal(seal) { names.setSeal(seal, of: name, at: location) }
        if counts { state.withLock { $0.sample(name, object.digest, now: now) } }
        return object
    }

    private static func find(_ digest: Digest, in state: inout State) -> CachedObject? {
        if let pending = state.pendingObjects[digest] { return .bytes(pending.object) }
        return state.objects.value(for: digest) ?? state.files.value(for: digest)
    }

    /// Returns the object, unless it is a file that must be verified first.
    private func sound(_ cached: CachedObject, _ now: Int64) -> StoredObject? {
        switch cached {
        case .bytes(let object): return object
        case .file(let file):
            if file.isSound(at: now) { return file.object }
            markSuspect(file.object.digest)
            return nil
        }
    }

    /// Marks a blob's file for verification before it is served again, whether or not it is open in this
    /// cache.
    func markSuspect(_ digest: Digest) {
        let dropped = state.withLock { state in
            changes.raise(digest)
            state.comparisons.forget(digest)
            return state.files.remove(digest)
        }
        withExtendedLifetime(dropped) {}
    }

    /// Returns a newly opened blob file as verified if its last verification is still valid.
    func verifiedRecently(_ object: StoredObject, _ file: OpenFile) -> VerifiedFile? {
        let stamp = file.stamp
        guard let known = state.withLock({ $0.comparisons[object.digest] }), known.stamp == stamp
        else { return nil }
        let compared = VerifiedFile(object, file, stamp: stamp, at: known.compared)
        return compared.isSound(at: clock.milliseconds()) ? compared : nil
    }

    /// Creates the cache entry for an object that was just verified.
    /// - Parameter stamp: the file's stamp from before the verification.
    func cached(_ object: StoredObject, stamp: FileStamp? = nil) -> CachedObject {
        guard case .file(let file) = object.body else { return .bytes(object) }
        let now = clock.milliseconds()
        let compared = VerifiedFile(object, file, stamp: stamp ?? file.stamp, at: now)
        state.withLock { $0.comparisons.note(compared) }
        return .file(compared)
    }

    /// Returns a key's change count. Read it before querying the index and pass it to `fill`.
    func version(of key: some Hashable) -> UInt32 { changes.count(slot: ChangeCounters.slot(key)) }

    /// Watches a reference that was just looked up. Returns nil if it no longer matches the cached one.
    /// - Parameter version: the name's version before the lookup; if nil, the name is looked up again.
    func watch(_ reference: Reference, since version: UInt32?) -> ReferenceWatch? {
        let watch = ReferenceWatch(reference, changes)
        if let version { return watch.sawName(at: version) ? watch : nil }
        let current = state.withLock { state in
            state.pendingReferences[reference.name]?.reference ?? state.references.peek(reference.name)
        }
        return (current ?? named(reference.name)) == reference ? watch : nil
    }

    private func named(_ name: ReferenceName) -> Reference? {
        guard let cached = names.cached(name) else { return nil }
        switch cached.blob {
        case .other(let digest, let size): return cached.reference(name, to: digest, size: size)
        case .record(let location, let proof):
            return packFiles.objectNow(location, proof).map {
                cached.reference(name, to: $0.object.digest, size: $0.object.size)
            }
        }
    }

    /// Caches the result of an index lookup, unless the key has changed since `version`.
    func fill(_ cached: CachedObject, version: UInt32) {
        let dropped = state.withLock { state -> [CachedObject] in
            guard self.version(of: cached.object.digest) == version else { return [] }
            return Self.insert(cached, in: &state)
        }
        withExtendedLifetime(dropped) {}
    }

    /// - Parameter location: the location of the blob's record, or nil if the blob is not a record.
    func fill(_ reference: Reference, at location: RecordLocation?, version: UInt32) {
        names.fill(
            CachedReference(reference, at: location), as: reference.name,
            at: StoreUse.isRecorded ? clock.milliseconds() : 0,
            version: version)
        state.withLock { state in
            guard self.version(of: reference.name) == version else { return }
            _ = state.references.insert(reference, for: reference.name, cost: 1)
        }
    }

    /// Caches a negative lookup, unless the key has changed since `version`.
    func fill(absent digest: Digest, version: UInt32) {
        state.withLock { state in
            if self.version(of: digest) == version { state.absences.insert(digest) }
        }
    }

    func fill(absent name: ReferenceName, version: UInt32) {
        state.withLock { state in
            if self.version(of: name) == version { state.absences.insert(name) }
        }
    }

    /// Whether the index is known not to have the key. Check for uncommitted writes first.
    func isAbsent(_ digest: Digest) -> Bool { state.withLock { $0.absences.contain(digest) } }
    func isAbsent(_ name: ReferenceName) -> Bool { state.withLock { $0.absences.contain(name) } }

    /// Whether the key can be answered without the index. Does not count as an access.
    func knows(_ digest: Digest) -> Bool {
        state.withLock { state in
            state.pendingObjects[digest] != nil || state.objects.peek(digest) != nil
                || state.files.peek(digest) != nil || state.absences.contain(digest)
        }
    }

    func knows(_ name: ReferenceName) -> Bool {
        state.withLock { state in
            state.pendingReferences[name] != nil || state.references.peek(name) != nil
                || state.absences.contain(name)
        }
    }

    private static func insert(_ cached: CachedObject, in state: inout State) -> [CachedObject] {
        let object = cached.object
        return switch object.body {
        case .bytes(let bytes): state.objects.insert(cached, for: object.digest, cost: bytes.count + 128)
        case .file: state.files.insert(cached, for: object.digest, cost: 1)
        case .recipe: []
        }
    }

    /// Makes committed content visible. Called by the index writer, in commit order.
    /// - Parameter location: the location of the blob's record, or nil if it is unknown or the blob is not a
    ///   record.
    func committed(_ object: StoredObject?, _ references: [Reference], at location: RecordLocation? = nil) {
        let now = clock.milliseconds()
        for reference in references {
            names.commit(CachedReference(reference, at: location), as: reference.name, at: now)
        }
        let cached = object.map { self.cached($0) }
        let dropped = state.withLock { state -> [CachedObject] in
            var dropped: [CachedObject] = []
            if let cached {
                changes.raise(cached.object.digest)
                state.absences.remove(cached.object.digest)
                dropped = Self.insert(cached, in: &state)
            }
            for reference in references {
                changes.raise(reference.name)
                state.absences.remove(reference.name)
                _ = state.references.insert(reference, for: reference.name, cost: 1)
            }
            return dropped
        }
        withExtendedLifetime(dropped) {}
    }

    /// Invalidates removed content. Called by the index writer, in commit order.
    func removed(_ digest: Digest?, _ names: [ReferenceName]) {
        for name in names { self.names.remove(name) }
        let dropped = state.withLock { state -> [CachedObject?] in
            for name in names {
                changes.raise(name)
                _ = state.references.remove(name)
            }
            guard let digest else { return [] }
            changes.raise(digest)
            return [state.objects.remove(digest), state.files.remove(digest)]
        }
        withExtendedLifetime(dropped) {}
    }

    /// Drops the cache's reference to a blob's open file, so that the caller can tell whether anything else
    /// uses it.
    func releaseFile(_ digest: Digest) {
        let dropped = state.withLock { $0.files.remove(digest) }
        withExtendedLifetime(dropped) {}
    }

    /// Makes a pending write visible before its commit. Must be followed by `endPendingWrite`.
    func promise(_ object: StoredObject, _ references: [Reference]) {
        state.withLock { state in
            state.pendingObjects[object.digest, default: (object, 0)].uses += 1
            for reference in references {
                changes.raise(reference.name)
                let uses = state.pendingReferences[reference.name]?.uses ?? 0
                state.pendingReferences[reference.name] = (reference, uses + 1)
            }
        }
    }

    /// Ends a pending write, whether it was committed or failed.
    func endPendingWrite(_ digest: Digest, _ names: [ReferenceName]) {
        state.withLock { state in
            if let pending = state.pendingObjects[digest] {
                state.pendingObjects[digest] = pending.uses > 1 ? (pending.object, pending.uses - 1) : nil
            }
            for name in names {
                guard let pending = state.pendingReferences[name] else { continue }
                changes.raise(name)
                state.pendingReferences[name] = pending.uses > 1 ? (pending.reference, pending.uses - 1) : nil
            }
        }
    }

    func touch(_ digest: Digest) {
        let now = clock.milliseconds()
        state.withLock { $0.touch(digest, now: now) }
    }

    func touch(_ reference: Reference, times: Int) {
        let now = clock.milliseconds()
        state.withLock { state in
            state.touches.references[reference.name] = now
            state.touch(reference.digest, times: Int64(times), now: now)
        }
    }

    /// - Parameter used: the access time, or nil for now.
    func touch(_ name: ReferenceName, at used: Int64? = nil) {
        let used = used ?? clock.milliseconds()
        state.withLock { $0.touches.references[name] = max(used, $0.touches.references[name] ?? used) }
    }

    var touchCount: Int { state.withLock { $0.touches.count } }

    /// The accesses that `takeTouches` would return.
    var touches: Accesses { state.withLock { $0.touches } }

    func takeTouches() -> Accesses {
        names.beginRound()
        return state.withLock { exchange(&$0.touches, with: Accesses()) }
    }
}
