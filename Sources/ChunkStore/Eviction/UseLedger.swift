import Support
import Synchronization

/// Turns the requests for blobs into the use of images and modules, and keeps that use for each blob
/// (Sources/ChunkStore/store-format.md).
final class UseLedger: Sendable {
    /// What is known about a blob before it is stored.
    private enum Absent {
        /// An image that was pulled needs it, or a neighbor is copying it here.
        case expected(BlobUse, isCopy: Bool)
        /// It has arrived as a copy, and may get further names.
        case copied
    }

    private struct State {
        /// The uses that the index does not have yet.
        var unwritten: [Digest: BlobUse] = [:]
        var written: Int64 = 0
        /// The uses that the eviction policy does not have yet. Nil until there is a policy.
        var unordered: Set<Digest>?
        /// The uses on this node that its neighbors do not have yet. Nil until they are asked for.
        var unreported: [Digest: ContentUse]?
        var absent = ExpiringCache<Digest, Absent>(limit: 1 << 16)
        var evicted = ExpiringCache<Digest, ContentUse>(limit: 1 << 16)
        var hasReadEarlierPulls = false
    }

    /// The requests for a part within this time after its image's pull belong to that pull.
    private static let pullDuration: Int64 = 3_600_000
    /// A client requests a manifest up to this often. More requests in one burst come from further clients.
    private static let requestsPerPull: Int64 = 3
    private static let writeInterval: Int64 = 600_000
    private static let pendingLimit = 1 << 14
    /// Bounds the manifests that one update reads, because writers may wait for it.
    private static let imageLimit = 1000

    private let environment: StoreEnvironment
    private let index: StoreIndex
    private let usage: UsageTracker
    private let images: ImageUse
    private let startTime: Int64
    private let state = Mutex(State())
    private let updating = AsyncMutex()
    /// Entries of `absent` and `evicted` leave only to make room.
    private let epoch = ContinuousClock.now

    init(environment: StoreEnvironment, index: StoreIndex, usage: UsageTracker, pinResolver: PinResolver) {
        self.environment = environment
        self.index = index
        self.usage = usage
        startTime = environment.clock.milliseconds()
        images = ImageUse(index: index, pinResolver: pinResolver)
    }

    // MARK: reading

    func use(of row: BlobRow, in connection: SQLiteConnection) throws(StoreError) -> ContentUse {
        try blobUse(of: row, in: connection).use
    }

    func blobUse(of row: BlobRow, in connection: SQLiteConnection) throws(StoreError) -> BlobUse {
        // An earlier release has only counted requests, several of which make one pull.
        try recorded(row, in: connection)
            ?? BlobUse(use: ContentUse(last: row.used, count: Double(min(row.hits, 6)) / 2))
    }

    /// Returns whether the blob was evicted lately, and has not been stored since.
    func wasEvicted(_ digest: Digest) -> Bool {
        state.withLock { $0.evicted.value(for: digest, now: epoch) != nil }
    }

    private func recorded(_ row: BlobRow, in connection: SQLiteConnection) throws(StoreError) -> BlobUse? {
        if let known = state.withLock({ $0.unwritten[row.digest] }) { return known }
        guard var known = try connection.use(ofBlob: row.id) else { return nil }
        // An earlier release has served it since, or the node has crashed.
        if row.hits > 0, row.used - known.use.last > 2 * Self.pullDuration, row.used < startTime {
            known.use = known.use.adding(2, at: row.used)
        }
        return known
    }

    /// Returns the blobs whose use has changed since the last call.
    func takeChanges() -> Set<Digest> { state.withLock { exchange(&$0.unordered, with: []) } ?? [] }

    /// Returns what has been pulled through this node since the last call.
    func takePulls() -> [Digest: ContentUse] { state.withLock { exchange(&$0.unreported, with: [:]) } ?? [:] }

    // MARK: changing

    /// Notes that a blob has been stored or has got a name. Its arrival counts as a pull, unless it is a copy.
    func noteStored(_ digest: Digest) {
        let now = environment.clock.milliseconds()
        let isCopy = state.withLock { state in
            let earlier = state.evicted.value(for: digest, now: epoch)
            state.evicted.remove(digest)
            switch state.absent.value(for: digest, now: epoch) {
            case .copied?: return true
            case .expected(let known, isCopy: true)?:
                Self.set(known, of: digest, in: &state)
                remember(.copied, of: digest, in: &state)
                return true
            case .expected(let known, isCopy: false)?:
                if now - known.use.last < Self.pullDuration { Self.set(known, of: digest, in: &state) }
            case nil:
                guard let earlier else { break }
                let use = earlier.returning(at: now, lot: digest.bytes[0])
                Self.set(BlobUse(use: use), of: digest, in: &state)
            }
            state.absent.remove(digest)
            return false
        }
        if !isCopy { usage.pulls.withLock { $0.noteStored(digest, at: now) } }
    }

    func noteEvicted(_ digest: Digest, use: ContentUse) {
        state.withLock { state in
            state.unwritten[digest] = nil
            state.absent.remove(digest)
            state.evicted.set(use, for: digest, until: epoch + .seconds(1))
        }
    }

    /// Merges uses that other nodes know of.
    /// - Parameter copies: the blobs that are about to arrive as copies, and whether each is a layer.
    func merge(_ uses: [Digest: ContentUse], copies: [Digest: Bool]) async throws {
        try await updating.locked {
            try await index.readers.read { connection in
                for (digest, use) in uses {
                    if let row = try connection.blob(digest) {
                        let own = try self.use(of: row, in: connection)
                        guard use.adds(to: own) else { continue }
                        let isPart = try self.recorded(row, in: connection)?.isPart ?? false
                        let merged = BlobUse(use: own.merged(with: use), isPart: isPart)
                        self.state.withLock { Self.set(merged, of: digest, in: &$0) }
                    } else if let isPart = copies[digest] {
                        let expected = Absent.expected(BlobUse(use: use, isPart: isPart), isCopy: true)
                        self.state.withLock { self.remember(expected, of: digest, in: &$0) }
                    }
                }
            }
        }
    }

    func forgetCopies(_ digests: [Digest]) {
        state.withLock { state in
            for digest in digests {
                if case .expected(_, isCopy: true)? = state.absent.value(for: digest, now: epoch) {
                    state.absent.remove(digest)
                }
            }
        }
    }

    /// Records the requests since the last call.
    /// - Parameter isWritten: whether to write the index even if that is not due.
    func update(isWritten: Bool = false) async throws {
        try await updating.locked {
            try await readEarlierPulls()
            let pulls = usage.pulls.withLock { $0.drain() }.sorted { $0.value.first < $1.value.first }
            let manifests = try await index.readers.read { connection in
                try pulls.lazy.map { try connection.manifestNames(of: $0.key) }.filter { !$0.isEmpty }
                    .prefix(Self.imageLimit).map { $0 }
            }
            let requests = Dictionary(uniqueKeysWithValues: pulls.map { ($0.key, $0.value) })
            for names in manifests {
                guard let digest = names.first?.digest, let touch = requests[digest],
                    let use = try await index.readers.read({ try self.record(touch, of: digest, in: $0) })
                else { continue }
                try await extend(use, from: names, isOwn: true)
            }
            let counted = Set(manifests.compactMap(\.first?.digest))
            try await index.readers.read { connection in
                for (digest, touch) in pulls where !counted.contains(digest) {
                    _ = try self.record(touch, of: digest, in: connection)
                }
            }
            try await write(isForced: isWritten)
        }
    }

    /// Returns the blob's new use, or nil if it is gone or its requests belong to the pull of an image.
    private func record(_ touch: HotCache.Touch, of digest: Digest, in connection: SQLiteConnection) throws
        -> ContentUse?
    {
        guard let row = try connection.blob(digest) else { return nil }
        // The node renews the names of stored blobs on its own.
        if touch.hits == 0, touch.first - row.created >= ContentUse.pullGap { return nil }
        let known = try recorded(row, in: connection) ?? BlobUse(use: ContentUse(last: row.created))
        if known.isPart, touch.used - known.use.last < Self.pullDuration { return nil }
        let isContinued = touch.first - known.use.last < ContentUse.pullGap
        let pulls =
            touch.hits == 0 ? 0 : max(touch.hits / Self.requestsPerPull, touch.pulls - (isContinued ? 1 : 0))
        let use = known.use.adding(Double(pulls), at: touch.used)
        state.withLock { state in
            Self.set(BlobUse(use: use), of: digest, in: &state)
            Self.report(use, of: digest, in: &state)
        }
        return use
    }

    /// Gives the use of an image to its parts.
    private func extend(_ use: ContentUse, from names: [Reference], isOwn: Bool) async throws {
        let parts = try await images.reach(names).subtracting(names.map(\.digest))
        try await index.readers.read { connection in
            for digest in parts {
                var part = BlobUse(use: use, isPart: true)
                let row = try connection.blob(digest)
                if let row {
                    let known = try self.recorded(row, in: connection)
                    // A part that has arrived for this pull has no use of its own.
                    let isNew =
                        known?.isPart != true && (0..<Self.pullDuration).contains(row.created - use.last)
                    if !isNew { part.use = try self.use(of: row, in: connection).merged(with: use) }
                }
                self.state.withLock { [part] state in
                    if row == nil {
                        self.remember(.expected(part, isCopy: false), of: digest, in: &state)
                    } else {
                        Self.set(part, of: digest, in: &state)
                    }
                    if isOwn { Self.report(use, of: digest, in: &state) }
                }
            }
        }
    }

    /// An earlier release has not extended the use of images to their layers.
    private func readEarlierPulls() async throws {
        guard !state.withLock({ exchange(&$0.hasReadEarlierPulls, with: true) }) else { return }
        let found = try await index.readers.read { connection in
            try connection.manifestsWithoutUse(limit: Self.imageLimit).compactMap { name in
                try connection.blob(name.digest).map { (name, try self.use(of: $0, in: connection)) }
            }
        }
        for (name, use) in found {
            try await extend(use, from: [name], isOwn: false)
            state.withLock { Self.set(BlobUse(use: use), of: name.digest, in: &$0) }
        }
    }

    private func write(isForced: Bool) async throws {
        let now = environment.clock.milliseconds()
        let due = state.withLock { state -> [Digest: BlobUse] in
            let isDue =
                state.unwritten.count >= Self.pendingLimit
                || !(0..<Self.writeInterval).contains(now - state.written)
            guard isForced || isDue else { return [:] }
            state.written = now
            return state.unwritten
        }
        for batch in Array(due).batches(of: HotCache.Accesses.batchSize) {
            try await index.writer.transaction { stage in
                for (digest, use) in batch { try stage.connection.setUse(use, of: digest) }
            }
            state.withLock { state in
                for (digest, use) in batch where state.unwritten[digest] == use {
                    state.unwritten[digest] = nil
                }
            }
        }
    }

    private func remember(_ absent: Absent, of digest: Digest, in state: inout State) {
        state.absent.set(absent, for: digest, until: epoch + .seconds(1))
    }

    private static func set(_ use: BlobUse, of digest: Digest, in state: inout State) {
        // A disk that refuses writes must not make the ledger grow without limit.
        guard state.unwritten.count < 8 * pendingLimit || state.unwritten[digest] != nil else { return }
        state.unwritten[digest] = use
        state.unordered?.insert(digest)
    }

    private static func report(_ use: ContentUse, of digest: Digest, in state: inout State) {
        guard let count = state.unreported?.count, count < pendingLimit else { return }
        let merged = state.unreported?[digest]?.merged(with: use) ?? use
        state.unreported?[digest] = merged
    }
}
