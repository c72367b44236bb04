import Support

/// Eviction independent of the watermarks, for when a quota is exceeded or the disk runs out of inodes.
extension Evictor {
    /// The minimum number of files evicted when the disk rejects a write, because the limit may be on the
    /// file count.
    private static let leastFiles = 4
    /// After this many files, eviction continues only if the free inode count has risen. Not every file
    /// system reports it accurately.
    private static let trialFiles = 16

    func makeSpace(to bytes: Int64) async -> Bool {
        let before = madeSpace.withLock { $0 }
        return await throttle.hurrying {
            await gate.locked {
                // Many writes fail at once. A caller that waited here uses the space that another one freed.
                if madeSpace.withLock({ $0 }) != before { return true }
                guard blobWriter.health.mayDelete(),
                    await releasingDeleted(bytes, until: { await shrink(by: bytes) })
                else { return false }
                madeSpace.withLock { $0 += 1 }
                return true
            }
        }
    }

    /// Like `makeSpace`, but at an operator's request.
    func makeSpaceOnRequest(for bytes: Int64) async { _ = await gate.locked { await shrink(by: bytes) } }

    /// Evicts some files regardless of the watermarks.
    /// - Returns: false if no file is evictable.
    private func shrink(by bytes: Int64) async -> Bool {
        do {
            guard try await canDelete() else { return false }
            try await learn()
            // Free some extra space, so that the next write does not fail immediately.
            let (space, before) = (blobWriter.space, blobWriter.space.used)
            let target = before - bytes - max(bytes, before / 64)
            await evictDeltas(includesRecent: false) { space.used > target }
            let advised = await dropAdvised(downTo: min(target, space.used - 1))
            let least = advised > 0 ? 0 : Self.leastFiles
            let dropped = try await dropFiles { $0 < least || space.used > target } + advised
            if dropped == 0 { await evictDeltas(includesRecent: true) { space.used > target } }
            // With space available again, the index can write the evictions to disk.
            try? await index.writer.transaction { _ in }
            return dropped > 0 || space.used <= before - max(1, bytes)
        } catch {
            environment.logger.error("eviction failed", metadata: ["reason": "\(error)"])
            return false
        }
    }

    /// Evicts files until enough inodes are free.
    func freeFiles() async throws {
        let before = try await environment.pool.run { self.blobWriter.space.freeFiles ?? 0 }
        // The advisor counts bytes, so it is asked for a small share of them at a time.
        for _ in 0..<Self.trialFiles {
            let used = blobWriter.space.used
            guard try await lacksFiles(margin: 2), await dropAdvised(downTo: used - used / 256 - 1) > 0 else {
                break
            }
        }
        _ = try await dropFiles { dropped in
            try await self.environment.pool.run {
                self.blobWriter.space.lacksFiles(margin: 2)
                    && (dropped < Self.trialFiles || self.blobWriter.space.freeFiles ?? 0 > before)
            }
        }
    }

    /// Evicts whole files in policy order while `isWanted`, which receives the count so far, returns true.
    /// Small objects share packs, so evicting them frees no file.
    private func dropFiles(while isWanted: (Int) async throws -> Bool) async throws -> Int {
        var pins: PinnedContent?
        var dropped = 0
        try await reorder()
        while try await isWanted(dropped) {
            let now = try await self.pins(since: pins)
            pins = now
            switch try await chooseVictim(pins: now, among: .files) {
            case nil: return dropped
            case .partial(let digest): try await ingests.discardParked(digest)
            case .blob(let victim, _):
                guard try await drop(victim, pins: now) else { continue }
            }
            dropped += 1
            if try await lacksFiles(margin: 2) {
                try await index.writer.perform(
                    frees: true, prepare: { $0.removeEmptyDirectories() }, apply: { _, _ in })
            }
        }
        return dropped
    }

    func lacksFiles(margin: Int64 = 1) async throws -> Bool {
        return try await environment.pool.run { self.blobWriter.space.lacksFiles(margin: margin) }
    }

    /// Whether files can be deleted. A read-only disk, unlike a full one, also refuses to open a file for
    /// writing. Nothing is deleted while the index is suspect.
    func canDelete() async throws -> Bool {
        if index.suspectReason != nil { return false }
        return try await environment.pool.run {
            (try? self.environment.files.open(self.environment.layout.version, .readWrite)) != nil
        }
    }
}
