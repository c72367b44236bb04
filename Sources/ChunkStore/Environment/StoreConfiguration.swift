/// The store's directory and limits.
public struct StoreConfiguration: Sendable {
    /// The store's directory. It is created with mode 0700 if it does not exist.
    public var directory: String
    /// The maximum disk usage in bytes, or 0 for no limit other than the disk.
    public var capacity: Int64
    /// Fractions of `capacity`: eviction starts above `highWater` and continues down to `lowWater`.
    public var highWater: Double
    public var lowWater: Double
    /// Bytes that the store leaves free on the file system, regardless of `capacity`.
    public var reservedFree: Int64
    /// Bytes that the store leaves free if that is at most half of the space that other data leaves.
    package var preferredFree: Int64 = 0
    /// The size in bytes up to which the store may use `reservedFree`.
    package var guaranteedSize: Int64 = 0
    /// The free bytes below which the store evicts unpinned content even within `guaranteedSize`.
    package var minimumFree: Int64 = 0
    /// Objects of at most this many bytes are stored in packs; larger ones get their own file.
    public var smallObjectLimit: Int
    /// An unpinned blob that has not been read for this long is deduplicated even if space is not short. The default
    /// value turns that off.
    public var deduplicateAfter: Duration
    /// Whether originals that have no replica on another node are deduplicated too.
    public var deduplicatesSoleCopies = false
    /// Age limits: references whose name matches `pattern` are dropped when unused for `age`.
    public var maxUnused: [AgeLimit]
    /// Globs over reference names. Matching references are never evicted or expired, and their blobs are
    /// originals.
    public var kept: [String] = []
    /// Whether the store may have originals from an earlier release, which are not in a hosted log yet. Nothing is then
    /// evicted before `ChunkStore.protect` is called.
    package var hostsContent = false
    /// Limits for background work: chunk indexing, deduplication and scrubbing.
    public var maintenance = MaintenanceLimits()
    /// Limits for the memory caches.
    public var memory: MemoryLimits
    /// Threads for blocking work (reads, hashing, SQLite readers).
    public var threads: Int
    /// How long a `put(sync: false)` waits for its group commit. Right after another commit, it waits up to 500 ms.
    public var groupCommitDelay: Duration
    /// A pack that would exceed this many bytes is sealed, and a new one is started.
    package var packSizeLimit: Int64 = 64 << 20

    /// Many configurations have this value because they were copied from the example file, so it expresses no wish.
    public static let defaultDeduplicateAfter = Duration.seconds(14 * 86400)

    /// Whether blobs are deduplicated by age.
    var deduplicatesByAge: Bool { deduplicateAfter != Self.defaultDeduplicateAfter }

    public init(
        directory: String, capacity: Int64 = 0, highWater: Double = 0.95, lowWater: Double = 0.85,
        reservedFree: Int64 = 1 << 30, smallObjectLimit: Int = 64 << 10,
        deduplicateAfter: Duration = StoreConfiguration.defaultDeduplicateAfter, maxUnused: [AgeLimit] = [],
        memory: MemoryLimits = MemoryLimits(), threads: Int = 6,
        groupCommitDelay: Duration = .milliseconds(50)
    ) {
        self.directory = directory
        self.capacity = capacity
        self.highWater = highWater
        self.lowWater = lowWater
        self.reservedFree = reservedFree
        self.smallObjectLimit = smallObjectLimit
        self.deduplicateAfter = deduplicateAfter
        self.maxUnused = maxUnused
        self.memory = memory
        self.threads = threads
        self.groupCommitDelay = groupCommitDelay
    }

    /// Names `preferredFree` for the operator, or is nil if it has no effect.
    package var reserveNote: String? {
        guard preferredFree > reservedFree else { return nil }
        return "by default, the store leaves up to a fifth of the disk free; to use that space, set "
            + "store.reserved_free = \"1 GiB\" and restart the node"
    }

    /// Copies the capacity and retention settings from `other`.
    mutating func applyLimits(of other: StoreConfiguration) {
        (capacity, reservedFree) = (other.capacity, other.reservedFree)
        preferredFree = other.preferredFree
        (guaranteedSize, minimumFree) = (other.guaranteedSize, other.minimumFree)
        (highWater, lowWater) = (other.highWater, other.lowWater)
        (deduplicateAfter, maxUnused, kept) = (other.deduplicateAfter, other.maxUnused, other.kept)
        deduplicatesSoleCopies = other.deduplicatesSoleCopies
    }

    func validated() throws(StoreError) -> StoreConfiguration {
        func demand(_ holds: Bool, _ what: String) throws(StoreError) {
            if !holds { throw .badConfiguration(what) }
        }
        try demand(!directory.isEmpty, "the store directory is not set")
        try demand(capacity >= 0, "capacity is \(capacity): specify a size in bytes, or 0 for no limit")
        try demand(
            0 < lowWater && lowWater <= highWater && highWater <= 1,
            "the eviction thresholds (low \(lowWater), high \(highWater)) must satisfy 0 < low <= high <= 1")
        try demand(reservedFree >= 0, "reserved free space is \(reservedFree): it must not be negative")
        try demand(
            (0...(16 << 20)).contains(smallObjectLimit),
            "small object limit is \(smallObjectLimit): it must be 0 to 16 MiB")
        try demand(
            maintenance.scrubRate >= 0,
            "the integrity check rate (\(maintenance.scrubRate) bytes/s) must not be negative")
        try demand(maintenance.interval > .zero, "the maintenance interval must be positive")
        try demand((1...256).contains(threads), "threads is \(threads): it must be 1 to 256")
        return self
    }
}

extension StoreConfiguration {
    /// The schedule and rate limits of background maintenance.
    public struct MaintenanceLimits: Sendable, Equatable {
        /// If false, nothing runs in the background. Deduplication, scrubbing and eviction still work on
        /// request.
        public var isEnabled: Bool
        /// The read rate of the scrub in bytes per second, or 0 to disable it.
        public var scrubRate: Int64
        /// How often maintenance looks for new, cold and expired content.
        public var interval: Duration

        public init(
            isEnabled: Bool = true, scrubRate: Int64 = 2 << 20,
            interval: Duration = .seconds(60)
        ) {
            self.isEnabled = isEnabled
            self.scrubRate = scrubRate
            self.interval = interval
        }
    }

    /// Limits how long unused references of one kind are kept.
    public struct AgeLimit: Sendable, Equatable {
        /// A glob over reference names, in which `*` matches any sequence of characters.
        public var pattern: String
        public var age: Duration
        /// The maximum number of matching names; the least recently used expire early. Nil means no limit.
        public var names: Int?

        public init(pattern: String, age: Duration, names: Int? = nil) {
            self.pattern = pattern
            self.age = age
            self.names = names
        }
    }

    /// Limits for the memory caches and for chunking.
    public struct MemoryLimits: Sendable {
        /// The size of the compact table of all names, in bytes. Each name takes about 100.
        public var nameBytes: Int
        /// Names that no cache hit reads, and that are therefore left out of that table.
        package var skippedPrefixes: [String] = []
        /// The number of references that are also cached in decoded form.
        public var references: Int
        /// The size of the small object cache, in bytes.
        public var objectBytes: Int
        public var openFiles: Int
        /// The largest `ChunkPlan`, in bytes. A blob that needs a larger one is neither indexed nor deduplicated.
        package var chunkPlanBytes = Int.max

        public init(
            nameBytes: Int = 64 << 20, references: Int = 8192, objectBytes: Int = 8 << 20,
            openFiles: Int = 256
        ) {
            self.nameBytes = nameBytes
            self.references = references
            self.objectBytes = objectBytes
            self.openFiles = openFiles
        }

        /// Divides `bytes` between the caches. Names get all that small objects do not, since the page cache
        /// also holds small objects.
        public init(bytes: Int) {
            self.init()
            objectBytes = min(objectBytes, bytes / 4)
            nameBytes = bytes - objectBytes
        }
    }
}
