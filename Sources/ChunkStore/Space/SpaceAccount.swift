import Synchronization

/// Frees space when the store is full. `Evictor` implements it.
package protocol SpaceReclaimer: Sendable {
    /// Tries to free at least `bytes` and returns whether it succeeded.
    func reclaimSpace(for bytes: Int64) async -> Bool
    /// Frees at least `bytes` after the disk rejected a write despite apparently free space, as when a quota
    /// is exceeded.
    /// - Returns: false if nothing was freed.
    func makeSpace(to bytes: Int64) async -> Bool
    /// The last resort: deletes deltas that were used recently, and returns whether `bytes` then fit.
    /// - Parameter includesBases: whether to evict the bases of running deltas, too.
    func reclaimFromDeltas(for bytes: Int64, includesBases: Bool) async -> Bool
}

extension SpaceReclaimer {
    package func makeSpace(to bytes: Int64) async -> Bool { await reclaimSpace(for: bytes) }
    package func reclaimFromDeltas(for bytes: Int64, includesBases: Bool) async -> Bool { false }
}

/// Tracks the disk usage of content and of temporary files against the store's capacity and the disk's free space.
///
/// Temporary files take at most a tenth of the capacity, and only if eviction can make that room. The rest of them exceeds
/// it: one large delta must not empty the cache, nor fail while the disk has room.
package final class SpaceAccount: Sendable {
    private struct State {
        var used: Int64 = 0
        /// The part of `used` that belongs to temporary files.
        var temporary: Int64 = 0
        var configured: Watermarks
        /// Until this time, temporary files do not count against the capacity.
        var exemption: ContinuousClock.Instant?
        /// The bytes that may still be reserved before free space is queried again.
        var allowance: Int64 = 0
        var allowanceExpiry = ContinuousClock.now
        var reclaimer: (any SpaceReclaimer)?

        var capacity: Int64 { configured.capacity }
        var isExempt: Bool { capacity > 0 && exemption.map { $0 > .now } == true }

        var watermarks: Watermarks {
            var marks = configured
            if capacity > 0 { marks.capacity += isExempt ? temporary : max(0, temporary - capacity / 10) }
            return marks
        }
    }
    private let directory: String
    private let files: any FileSystem
    private let state: Mutex<State>

    /// Free space is queried once per this many bytes, and at least this often, because other programs take space too.
    private static let allowance: Int64 = 64 << 20
    private static let allowanceLifetime = Duration.seconds(1)
    /// How often a writer evicts for one reservation while other writers keep taking the space.
    static let reclaimAttempts = 16
    private static let exemptionPeriod = Duration.seconds(60)
    /// How long content that does not fit waits for temporary files to be deleted.
    private static let temporaryFileTimeout = Duration.seconds(10)

    init(_ watermarks: Watermarks, directory: String, files: any FileSystem) {
        state = Mutex(State(configured: watermarks))
        self.directory = directory
        self.files = files
    }

    /// The total size of blob files, packs, ingests and temporary files.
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
        guard let reclaimer = state.withLock({ $0.reclaimer }), try couldFit(bytes) else { throw .noSpace }
        let deadline = ContinuousClock.now + Self.temporaryFileTimeout
        while true {
            let attempt = { () throws(StoreError) -> Bool in try self.tryReserve(bytes) }
            if try await reclaim(bytes, with: reclaimer, until: attempt) { return }
            if exemptTemporaryFiles(), try attempt() { return }
            if await reclaimer.reclaimFromDeltas(for: bytes, includesBases: true), try attempt() { return }
            // A running delta ends, or fails at its next write, which leaves room for the running ingests.
            guard state.withLock({ $0.temporary > 0 }), .now < deadline,
                (try? await Task.sleep(for: .milliseconds(250))) != nil
            else { throw .noSpace }
        }
    }

    /// Counts `bytes` of a temporary file as used, freeing space first if that is needed.
    /// - Parameters:
    ///   - headroom: the bytes that must remain available on the disk afterwards.
    ///   - isForOriginal: whether deleted originals may be given up, as for a push.
    /// - Throws: `StoreError.noSpace`, in which case nothing is counted.
    func reserveTemporary(_ bytes: Int64, headroom: Int64, isForOriginal: Bool) async throws(StoreError) {
        let attempt = { () throws(StoreError) -> Bool in
            try self.tryReserveTemporary(bytes, headroom: headroom)
        }
        if try attempt() { return }
        let needed = bytes + headroom
        guard let reclaimer = state.withLock({ $0.reclaimer }), try diskCouldFit(needed) else {
            throw .noSpace
        }
        if try await reclaim(needed, with: reclaimer, until: attempt) { return }
        if exemptTemporaryFiles(), try attempt() { return }
        if isForOriginal {
            let isFreed = await StoreUse.$isForOriginal.withValue(true) {
                await reclaimer.reclaimSpace(for: needed)
            }
            if isFreed, try attempt() { return }
        }
        _ = await reclaimer.reclaimFromDeltas(for: needed, includesBases: false)
        guard try attempt() else { throw .noSpace }
    }

    /// Like `reserveTemporary`, but returns false instead of freeing space. Blocks.
    func tryReserveTemporary(_ bytes: Int64, headroom: Int64) throws(StoreError) -> Bool {
        let free = try freeSpace()
        return state.withLock { state in
            let counted = state.isExempt ? 0 : min(bytes, state.capacity / 10 - state.temporary)
            guard state.used + bytes + headroom <= state.configured.diskLimit(used: state.used, free: free),
                counted <= 0 || state.used + counted <= state.capacity
            else { return false }
            state.allowance = max(0, state.allowance - bytes)
            state.used += bytes
            state.temporary += bytes
            return true
        }
    }

    /// Counts temporary files that already exist or, with a negative number, that were deleted.
    func addTemporary(_ bytes: Int64) {
        state.withLock {
            $0.used += bytes
            $0.temporary += bytes
        }
    }

    /// Frees space until `attempt` succeeds. It tries again if another writer has taken the space first.
    private func reclaim(
        _ bytes: Int64, with reclaimer: any SpaceReclaimer, until attempt: () throws(StoreError) -> Bool
    ) async throws(StoreError) -> Bool {
        for _ in 0..<Self.reclaimAttempts {
            let isFreed = await reclaimer.reclaimSpace(for: bytes)
            if try attempt() { return true }
            if !isFreed { break }
        }
        return false
    }

    /// - Returns: false if there is no capacity from which to exempt them.
    private func exemptTemporaryFiles() -> Bool {
        state.withLock { state in
            state.exemption = .now + Self.exemptionPeriod
            return state.capacity > 0
        }
    }

    private func freeSpace() throws(StoreError) -> Int64 {
        try storing { () throws(FileError) in try files.freeSpace(at: directory) }
    }

    /// Returns `Watermarks.excess` for the current usage. Blocks.
    func excess(incoming: Int64) throws(StoreError) -> Int64 {
        let free = try freeSpace()
        return state.withLock { $0.watermarks.excess(used: $0.used, free: free, incoming: incoming) }
    }

    /// Returns `Watermarks.levels` for the current usage. Blocks.
    func levels() throws(StoreError) -> (low: Int64, limit: Int64) {
        let free = try freeSpace()
        return state.withLock { $0.watermarks.levels(used: $0.used, free: free) }
    }

    /// Returns the usage above which eviction starts. Blocks.
    func highLevel() throws(StoreError) -> Int64 {
        let marks = watermarks
        let limit = try levels().limit
        return marks.capacity == 0 ? limit : min(limit, Int64(marks.high * Double(marks.capacity)))
    }

    /// Returns the usage above which space is short: the low watermark's share of what the capacity and the disk
    /// allow. Blocks.
    func shortageLevel() throws(StoreError) -> Int64 { Int64(watermarks.low * Double(try levels().limit)) }

    /// Whether `bytes` more fit without eviction. Reserves nothing. Blocks.
    func fits(_ bytes: Int64) throws(StoreError) -> Bool {
        let free = try freeSpace()
        return state.withLock { $0.watermarks.fits(used: $0.used, free: free, incoming: bytes) }
    }

    /// Whether `bytes` would fit if everything were evicted. Blocks.
    func couldFit(_ bytes: Int64) throws(StoreError) -> Bool {
        guard isWithinCapacity(bytes) else { return false }
        return try diskCouldFit(bytes)
    }

    private func diskCouldFit(_ bytes: Int64) throws(StoreError) -> Bool {
        let free = try freeSpace()
        return state.withLock { bytes <= $0.configured.diskLimit(used: $0.used, free: free) }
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

    /// Like `reserve`, but returns false instead of freeing space. Blocks.
    func tryReserve(_ bytes: Int64) throws(StoreError) -> Bool {
        let free: Int64?
        // With a guarantee, the store works close to a threshold that an outdated allowance could cross.
        if state.withLock({
            $0.allowance < bytes || $0.allowanceExpiry < .now || $0.configured.guaranteedSize > 0
        }) {
            free = try freeSpace()
        } else {
            free = nil
        }
        return state.withLock { state in
            if let free {
                let limit = state.watermarks.diskLimit(used: state.used, free: free)
                state.allowance = min(max(0, limit - state.used), max(bytes, Self.allowance))
                state.allowanceExpiry = .now + Self.allowanceLifetime
            }
            guard state.allowance >= bytes,
                state.capacity == 0 || state.used + bytes <= state.watermarks.capacity
            else { return false }
            state.allowance -= bytes
            state.used += bytes
            return true
        }
    }
}
