import Logging
import Support
import Synchronization

/// Frees disk space. When usage exceeds the high watermark, it evicts the least valuable content down to the low
/// watermark. A blob whose bytes are mostly shared is deduplicated instead of evicted.
///
/// The policy is fed from the index and from `UseLedger`, so a restart loses little. Pins and open files are checked
/// when a victim is chosen. A parked partial counts as pulled once. An `EvictionAdvisor`, which knows the zone's
/// other copies, evicts first.
final class Evictor: SpaceReclaimer {
    struct State {
        var policy: EvictionPolicy
        /// The highest blob row added to the policy.
        var lastRow: Int64 = 0
        /// The IDs of the parked partials added to the policy.
        var partials: [Int64] = []
        /// The `IndexRepair.times` value of the index that the rows belong to.
        var index = 0
    }
    enum Victim: Sendable {
        case blob(BlobRow, EvictionCandidate)
        /// The parked partial of a digest.
        case partial(Digest)
    }
    enum Selection {
        case files
        /// Everything except the small objects.
        case large
        /// Everything except the small objects that something else needs.
        case unneeded
        case all
    }
    let environment: StoreEnvironment
    let index: StoreIndex
    let blobReader: BlobReader
    let blobWriter: BlobWriter
    let ingests: IngestManager
    let usage: UsageTracker
    let uses: UseLedger
    let pinResolver: PinResolver
    let packRewriter: PackRewriter
    let selective: SelectiveDeduplicator
    let throttle: Throttle
    private let faults: InjectedFaults
    let deltas = DeltaFiles()
    let gate = AsyncMutex()
    let state: Mutex<State>
    /// How many times space was freed after the disk rejected a write.
    let madeSpace = Mutex(0)
    /// The size of the content that was not in use at the last search.
    let lastUnusedSearch = Mutex<(bytes: Int64, validUntil: ContinuousClock.Instant)?>(nil)
    let shortage = Mutex(Shortage())
    let advisor = Mutex<(any EvictionAdvisor)?>(nil)

    init(
        environment: StoreEnvironment, index: StoreIndex, blobReader: BlobReader, blobWriter: BlobWriter,
        ingests: IngestManager, usage: UsageTracker, pinResolver: PinResolver, packRewriter: PackRewriter,
        selective: SelectiveDeduplicator, throttle: Throttle, faults: InjectedFaults
    ) {
        self.environment = environment
        self.index = index
        self.blobReader = blobReader
        self.blobWriter = blobWriter
        self.ingests = ingests
        self.usage = usage
        uses = UseLedger(environment: environment, index: index, usage: usage, pinResolver: pinResolver)
        self.pinResolver = pinResolver
        self.packRewriter = packRewriter
        self.selective = selective
        self.throttle = throttle
        self.faults = faults
        state = Mutex(State(policy: EvictionPolicy()))
    }

    func reclaimSpace(for bytes: Int64) async -> Bool {
        await throttle.hurrying {
            await gate.locked {
                await releasingDeleted(bytes) { await freeUntilFits(bytes) }
            }
        }
    }

    /// Evicts again if other writers take the space while it is being freed.
    private func freeUntilFits(_ bytes: Int64) async -> Bool {
        let space = blobWriter.space
        for _ in 0..<SpaceAccount.reclaimAttempts {
            let canFreeMore = await free(incoming: bytes)
            if (try? await environment.pool.run { try space.fits(bytes) }) == true { return true }
            if !canFreeMore { break }
        }
        return false
    }

    func reclaimFromDeltas(for bytes: Int64, includesBases: Bool) async -> Bool {
        let space = blobWriter.space
        return await throttle.hurrying {
            await gate.locked {
                await evictDeltas(includesRecent: true) { (try? space.fits(bytes)) == false }
                // Evicting an open file frees none of the disk, so it helps only with the capacity.
                let capacity = space.watermarks.capacity
                if includesBases, deltas.hasBases, capacity > 0, space.used + bytes > capacity {
                    _ = await free(incoming: bytes, sparesBases: false)
                }
                return (try? await environment.pool.run { try space.fits(bytes) }) ?? false
            }
        }
    }

    /// Evicts at once if the store exceeds its share of the disk, as it does when other programs take space.
    /// - Returns: false if that state persists.
    func yieldDiskSpace() async -> Bool {
        let space = blobWriter.space
        let isOverLimit = try? await environment.pool.run {
            try !space.fits(0) && space.excess(incoming: 0) > 0
        }
        guard isOverLimit == true else { return true }
        await throttle.hurrying { await trim() }
        return await reclaimFromDeltas(for: 0, includesBases: false)
    }

    func evictDeltas(includesRecent: Bool, while isNeeded: @escaping @Sendable () -> Bool) async {
        guard let cache = deltas.cache else { return }
        _ = try? await environment.pool.run { cache.evict(includesRecent: includesRecent, while: isNeeded) }
    }

    /// Repeats an attempt to free space, and gives up more deleted originals each time that it fails.
    func releasingDeleted(_ bytes: Int64, until attempt: () async -> Bool) async -> Bool {
        var released = max(bytes, 1)
        while await !attempt() {
            guard !throttle.isStopped, (try? await canDelete()) == true,
                environment.originals.releaseDeleted(bytes: released)
            else { return false }
            released = min(released, 1 << 60) * 2
        }
        return true
    }

    /// Evicts down to the low watermark if usage exceeds the high one.
    /// - Parameter isPaced: whether deduplication waits for the budget of CPU time, because no caller waits for it.
    func trim(isPaced: Bool = false) async {
        await gate.locked { _ = await free(incoming: 0, isPaced: isPaced) }
    }

    /// Evicts one blob unless it is pinned.
    /// - Returns: false if the blob was kept or is not stored.
    func evict(_ digest: Digest) async throws -> Bool {
        try await gate.locked {
            guard let row = try await index.readers.read({ try $0.blob(digest) }) else { return false }
            return try await drop(row, pins: try await pins())
        }
    }

    func pins(since last: PinnedContent? = nil) async throws -> PinnedContent {
        faults.contains(.evictPinned) ? .nothing : try await pinResolver.pinnedContent(since: last)
    }

    /// The space that a detached index may need when its log is written back to disk.
    private static let indexRoom: Int64 = 1 << 20

    /// - Returns: false if another call cannot free more.
    private func free(incoming: Int64, sparesBases: Bool = true, isPaced: Bool = false) async -> Bool {
        let isDetached = index.databases.isDetached(environment.layout.index)
        let (incoming, space) = (incoming + (isDetached ? Self.indexRoom : 0), blobWriter.space)
        do {
            try await ingests.discardNeedlessPartials()
            let lacksFiles = try await lacksFiles()
            guard try await excess(incoming) > 0 || lacksFiles else { return true }
            guard try await canDelete() else { return false }
            try await learn()
            if lacksFiles { try await freeFiles() }
            // The excess is 0 as soon as usage is below the high watermark, so the target must be remembered.
            var lowWater = Int64.max
            for _ in 0..<3 {
                let surplus = try await excess(incoming)
                if surplus > 0 { lowWater = min(lowWater, space.used - surplus) }
                guard space.used > lowWater else { return true }
                await evictDeltas(includesRecent: false) { [lowWater] in space.used > lowWater }
                let (target, isReached) = try await consultAdvisor(
                    target: lowWater, incoming: incoming, isPaced: isPaced)
                let ranOut =
                    isReached
                    ? false
                    : try await evict(
                        downTo: target, incoming: incoming, sparesBases: sparesBases, isPaced: isPaced)
                let freed = try await packRewriter.rewritePacks(toFree: space.used - target)
                if ranOut && freed == 0 { return false }
                if target > lowWater, space.used <= target { return true }
            }
            return true
        } catch {
            if throttle.isStopped { return false }
            environment.logger.error("eviction failed", metadata: ["reason": "\(error)"])
            return false
        }
    }

    private func excess(_ incoming: Int64) async throws -> Int64 {
        try await environment.pool.run { try self.blobWriter.space.excess(incoming: incoming) }
    }

    /// Evicts until usage, less the space that compaction will free, is at most `target`.
    /// - Returns: true if nothing evictable is left.
    private func evict(downTo target: Int64, incoming: Int64, sparesBases: Bool, isPaced: Bool) async throws
        -> Bool
    {
        let isReachable = try await canFree(usedAfterCompaction() - target, sparesBases: sparesBases)
        for selection in isReachable ? [Selection.unneeded, .all] : [.large, .unneeded, .all] {
            try await reorder()
            var pins = try await self.pins()
            var evictsSmallObjects = isReachable && selection == .unneeded
            var last: EvictionCandidate?
            while try await usedAfterCompaction() > target || continuesImage(of: last) {
                pins = try await self.pins(since: pins)
                guard
                    let victim = try await chooseVictim(
                        pins: pins, among: selection, sparesBases: sparesBases)
                else { break }
                switch victim {
                case .partial(let digest): try await ingests.discardParked(digest)
                case .blob(let row, let candidate):
                    // The rest of the last image may be open or pinned.
                    if let last, last.isPart, !candidate.belongs(with: last),
                        try await usedAfterCompaction() <= target
                    {
                        state.withLock { $0.policy.insert(candidate) }
                        return false
                    }
                    last = candidate
                    if candidate.isSmall, !evictsSmallObjects {
                        let outlook = try await outlookOfSmallObjects(with: row, incoming, sparesBases)
                        evictsSmallObjects = outlook.reachesWatermark
                        guard outlook.helps else {
                            state.withLock { $0.policy.insert(candidate) }
                            return true
                        }
                    }
                    pins = try await evict(
                        row, candidate, pins: pins, sparesBases: sparesBases, isPaced: isPaced)
                }
            }
            if try await usedAfterCompaction() <= target { return false }
        }
        return true
    }

    /// Returns whether the next victim is a layer of the same image as the last one.
    private func continuesImage(of last: EvictionCandidate?) -> Bool {
        guard let last, last.isPart else { return false }
        return state.withLock { $0.policy.lowest(bytes: 1) { _ in true }.first?.belongs(with: last) } ?? false
    }

    /// Deduplicates or drops a victim that has left the policy.
    /// - Returns: the current pins.
    @discardableResult
    func evict(
        _ row: BlobRow, _ candidate: EvictionCandidate, pins known: PinnedContent, sparesBases: Bool = true,
        isPaced: Bool = false
    ) async throws -> PinnedContent {
        if row.location == .file, try await deduplicateInstead(row, candidate, isPaced: isPaced) {
            return known
        }
        // An attempt to deduplicate can take minutes, in which the victim may be opened or pinned.
        let pins = try await pins(since: known)
        if isBusy(row.digest, sparesBases: sparesBases) {
            state.withLock { $0.policy.insert(candidate) }
        } else if try await drop(row, pins: pins) {
            uses.noteEvicted(row.digest, use: candidate.use)
        }
        return pins
    }

    /// Returns whether the evictable files and all small objects have this many bytes.
    private func canFree(_ bytes: Int64, sparesBases: Bool) async throws -> Bool {
        let pins = try await pins()
        let needed = bytes - state.withLock { $0.policy.smallBytes }
        return try await index.readers.read { connection in
            var left = needed
            for id in try connection.blobsInFiles() where left > 0 {
                guard let row = try connection.blob(id: id),
                    !self.isBusy(row.digest, sparesBases: sparesBases),
                    try connection.isEvictable(row, by: pins)
                else { continue }
                left -= row.size
            }
            return left <= 0
        }
    }

    /// If pinned or open layers fill the store, removing every manifest would not reach the watermark.
    private func outlookOfSmallObjects(with victim: BlobRow, _ incoming: Int64, _ sparesBases: Bool)
        async throws
        -> (reachesWatermark: Bool, helps: Bool)
    {
        let bytes = state.withLock { $0.policy.smallBytes } + victim.size
        let dead = try await packRewriter.compactionCandidates().reduce(0) { $0 + $1.dead }
        let surplus = try await excess(incoming)
        if surplus > 0, surplus <= bytes + dead { return (true, true) }
        // A running delta gives back more space than the manifests have, and its next write needs more.
        if sparesBases, deltas.hasBases { return (false, false) }
        return (false, try await fits(incoming - dead, onlyAfterFreeing: bytes))
    }

    /// Returns the usage less the space that compaction will free.
    func usedAfterCompaction() async throws -> Int64 {
        let dead = try await packRewriter.compactionCandidates().reduce(0) { $0 + $1.dead }
        return blobWriter.space.used - dead
    }

    private func fits(_ incoming: Int64, onlyAfterFreeing bytes: Int64) async throws -> Bool {
        let space = blobWriter.space
        return try await environment.pool.run { try !space.fits(incoming) && space.fits(incoming - bytes) }
    }

    func chooseVictim(pins: PinnedContent, among selection: Selection, sparesBases: Bool = true) async throws
        -> Victim?
    {
        let since = sparesSmallObjectsSince
        return try await index.readers.read { connection in
            while true {
                var failure: (any Error)?
                let chosen = self.state.withLock { state in
                    var needed: [Int64] = []
                    defer { state.policy.markNeeded(needed) }
                    return state.policy.evict { candidate in
                        do {
                            if selection == .files || selection == .large, candidate.isSmall { return false }
                            if selection == .unneeded, candidate.isNeeded { return false }
                            guard candidate.key > 0, let row = try connection.blob(id: candidate.key) else {
                                return true
                            }
                            if selection == .files, row.location != .file { return false }
                            if selection == .unneeded, try connection.isNeeded(row, orUsedSince: since) {
                                needed.append(row.id)
                                return false
                            }
                            if self.isBusy(row.digest, sparesBases: sparesBases) { return false }
                            return try connection.isEvictable(row, by: pins)
                        } catch {
                            failure = error
                            return false
                        }
                    }
                }
                if let failure { throw failure }
                guard let chosen else { return nil }
                if let victim = try self.victim(chosen, with: connection) { return victim }
            }
        }
    }

    /// Whether a reader or a running delta keeps the blob from eviction for now.
    func isBusy(_ digest: Digest, sparesBases: Bool = true) -> Bool {
        blobReader.isInUse(digest) || sparesBases && deltas.isBase(digest)
    }

    /// Resolves the key that the policy chose. Returns nil if the object is already gone.
    private func victim(_ candidate: EvictionCandidate, with connection: SQLiteConnection) throws -> Victim? {
        let key = candidate.key
        if key > 0 { return try connection.blob(id: key).map { .blob($0, candidate) } }
        let partial = ingests.registry.withLock { $0.parked.values.first { $0.id == -key } }
        return partial.map { .partial($0.expected) }
    }

    /// - Returns: false if the blob was kept.
    func drop(_ victim: BlobRow, pins known: PinnedContent) async throws -> Bool {
        guard await known.originals.checkRemoteCopy(of: victim.digest) else { return false }
        let faults = faults
        let removed = try await index.writer.transaction(frees: true) { stage -> [ReferenceName]? in
            // Keep the blob if it was pinned, replaced or deduplicated since it was chosen.
            let pins =
                faults.contains(.evictPinned)
                ? .nothing
                : PinnedContent(
                    patterns: try self.pinResolver.pinPatterns(stage.connection), reached: known.reached,
                    originals: known.originals)
            guard let row = try stage.connection.blob(victim.digest), row.id == victim.id,
                row.location == victim.location, try !stage.connection.isPinned(row, by: pins)
            else { return nil }
            let names = try stage.connection.references(ofBlob: row.id).map(\.name)
            try stage.connection.deleteBlob(id: row.id)
            if row.location == .file { stage.dropFile(of: row.digest, size: row.size) }
            return names
        } visible: { names in
            guard let names else { return }
            self.blobWriter.cache.removed(victim.digest, names)
            self.blobWriter.events.unnamed(names)
            self.blobWriter.events.send(.evicted(victim.digest, size: victim.size))
        }
        guard removed != nil else { return false }
        for source in blobReader.backgroundSources(of: victim.digest) {
            try await environment.pool.run { source.close() }
        }
        return true
    }
}

extension SQLiteConnection {
    /// Whether the blob is not pinned, and has the remote copy that it may need.
    func isEvictable(_ row: BlobRow, by pins: PinnedContent) throws(StoreError) -> Bool {
        try !isPinned(row, by: pins) && pins.originals.remoteCopy(of: row.digest) != .unavailable
    }

    /// Whether the blob is an original, or a pinned name protects it, directly or through the pin closure.
    func isPinned(_ row: BlobRow, by pins: PinnedContent) throws(StoreError) -> Bool {
        if pins.originals.isOriginal(row.digest) { return true }
        guard !pins.patterns.isEmpty else { return false }
        if pins.reached.contains(row.digest) { return true }
        return try references(ofBlob: row.id).contains { reference in
            pins.patterns.contains { $0.matches(reference.name.text) }
        }
    }
}
