import Synchronization

/// Frees space when the store is full. `Evictor` implements it.
package protocol SpaceReclaimer: Sendable {
    /// Tries to free at least `bytes` and returns whether it succeeded.
    func reclaimSpace(for bytes: Int64) async -> Bool
    /// Frees at least `bytes` after the disk rejected a write despite apparently free space, as when a quota
    /// is exceeded.
    /// - Returns: false if nothing was freed.
    func makeSpace(to bytes: Int64) async -> Bool
}

extension SpaceReclaimer {
    package func makeSpace(to bytes: Int64) async -> Bool { await reclaimSpace(for: bytes) }
}

/// Tracks the store's disk usage against its capacity and the disk's free space.
package final class SpaceAccount: Sendable {
    private struct State {
        var used: Int64 = 0
        var configured: Watermarks
        /// The size at which a write last needed an eviction.
        var full: (size: Int64, expires: ContinuousClock.Instant)?
        /// The bytes that may still be reserved before free space is queried again.
        var allowance: Int64 = 0
        var reclaimer: (any SpaceReclaimer)?

        var capacity: Int64 { configured.capacity }

        var watermarks: Watermarks {
            var marks = configured
            if let full, full.expires > .now { marks.sizeBeforeEviction = full.size }
            return marks
        }
    }
    private let directory: String
    private let files: any FileSystem
    private let state: Mutex<State>

    /// Free space is queried once per this many bytes.
    private static let allowance: Int64 = 64 << 20
    /// How long evicted space stays the store's own. Later, other programs may depend on it.
    private static let reusePeriod = Duration.seconds(60)

    init(_ watermarks: Watermarks, directory: String, files: any FileSystem) {
        state = Mutex(State(configured: watermarks))
        self.directory = directory
        self.files = files
    }

    /// The total size of blob files, packs and ingests.
    package var used: Int64 { state.withLock { $0.used } }

    var watermarks: Watermarks { state.withLock { $0.watermarks } }

    /// Applies new limits to future reservations.
    func limit(to watermarks: Watermarks) {
        state.withLock { ($0.configured, $0.allowance) = (watermarks, 0) }
    }

    package func add(_ bytes: Int64) { state.withLock { $0.used += bytes } }

    package func setReclaimer(_ reclaimer: (any SpaceReclaimer)?) {
        state.withLock { $0.reclaimer = reclaimer }
    }

    /// Counts `bytes` as used before they are written, freeing space first if that is needed and can help.
    /// - Throws: `StoreError.noSpace`, in which case nothing is counted.
    package func reserve(_ bytes: Int64) async throws(StoreError) {
        if try tryReserve(bytes) { return }
        let reclaimer = state.withLock { state in
            if state.used >= state.watermarks.sizeBeforeEviction {
                state.full = (state.used, .now + Self.reusePeriod)
            }
            return state.reclaimer
        }
        if let reclaimer, try couldFit(bytes), await reclaimer.reclaimSpace(for: bytes), try tryReserve(bytes)
        {
            return
        }
        throw .noSpace
    }

    /// Whether `bytes` more fit without eviction. Reserves nothing. Blocks.
    func fits(_ bytes: Int64) throws(StoreError) -> Bool {
        let free = try storing { () throws(FileError) in try files.freeSpace(at: directory) }
        return state.withLock { $0.watermarks.fits(used: $0.used, free: free, incoming: bytes) }
    }

    /// Whether `bytes` would fit if everything were evicted. Blocks.
    func couldFit(_ bytes: Int64) throws(StoreError) -> Bool {
        let free = try storing { () throws(FileError) in try files.freeSpace(at: directory) }
        return state.withLock { state in
            (state.capacity == 0 || bytes <= state.capacity)
                && bytes <= state.watermarks.diskLimit(used: state.used, free: free)
        }
    }

    /// Whether `bytes` is within the configured capacity.
    func isWithinCapacity(_ bytes: Int64) -> Bool {
        state.withLock { $0.capacity == 0 || bytes <= $0.capacity }
    }

    /// Whether the disk is almost out of inodes, regardless of free bytes. Blocks.
    /// - Parameter margin: a multiplier for the shortage threshold.
    func lacksFiles(margin: Int64 = 1) -> Bool {
        // If the disk cannot be queried, the next write reports the error.
        guard let count = try? files.freeFiles(at: directory) else { return false }
        return Watermarks.lacksFiles(free: count.free, of: count.total, margin: margin)
    }

    /// The number of free inodes, or nil if there is no limit. Blocks.
    var freeFiles: Int64? { (try? files.freeFiles(at: directory))?.free }

    /// Asks the reclaimer to free space according to the watermarks.
    func reclaimSpace(for bytes: Int64) async -> Bool {
        let reclaimer = state.withLock { $0.reclaimer }
        return await reclaimer?.reclaimSpace(for: bytes) ?? false
    }

    /// Asks the reclaimer to free space after the disk itself was full.
    func makeSpace(to bytes: Int64) async -> Bool {
        let reclaimer = state.withLock { $0.reclaimer }
        return await reclaimer?.makeSpace(to: bytes) ?? false
    }

    private func tryReserve(_ bytes: Int64) throws(StoreError) -> Bool {
        let free: Int64?
        // With a guarantee, the store works close to a threshold that an outdated allowance could cross.
        if state.withLock({ $0.allowance < bytes || $0.configured.guaranteedSize > 0 }) {
            free = try storing { () throws(FileError) in try files.freeSpace(at: directory) }
        } else {
            free = nil
        }
        return state.withLock { state in
            if let free {
                let limit = state.watermarks.diskLimit(used: state.used, free: free)
                state.allowance = min(max(0, limit - state.used), max(bytes, Self.allowance))
            }
            guard state.allowance >= bytes, state.capacity == 0 || state.used + bytes <= state.capacity
            else { return false }
            state.allowance -= bytes
            state.used += bytes
            return true
        }
    }
}
