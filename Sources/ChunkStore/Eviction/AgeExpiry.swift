import Support
import Synchronization

/// Removes references that exceed the configured age limits.
final class AgeExpiry: Sendable {
    private let environment: StoreEnvironment
    private let index: StoreIndex
    private let cache: HotCache
    private let events: EventHub
    private let usage: UsageTracker
    private let pinResolver: PinResolver
    /// The time of the last expiry check, and the lowest total number of names seen since.
    private let agesLooked = Mutex<(time: Int64, names: Int64)?>(nil)
    /// For each pattern, the last result of `partsOfImages` with its cutoff time.
    private let recentParts = Mutex<[String: (time: Int64, parts: Set<Digest>)]>([:])

    init(
        environment: StoreEnvironment, index: StoreIndex, cache: HotCache, events: EventHub,
        usage: UsageTracker, pinResolver: PinResolver
    ) {
        self.environment = environment
        self.index = index
        self.cache = cache
        self.events = events
        self.usage = usage
        self.pinResolver = pinResolver
    }

    /// Names processed per step, so that other writers can run in between.
    private static let stepNames = 500

    /// Removes the references that have been unused for longer than their age limit, and the blobs that are
    /// left without a name. Pinned names and the parts of images that were used within the limit are kept.
    ///
    /// - Returns: the number of references removed.
    @discardableResult
    func dropUnused() async throws -> Int {
        if environment.configuration.maxUnused.isEmpty { return 0 }
        await usage.flushTouches()
        try await usage.resetFutureAccessTimes()
        let now = environment.clock.milliseconds()
        var dropped = 0
        var pins: PinnedContent?
        for limit in environment.configuration.maxUnused {
            let pattern = TextPattern(limit.pattern)
            var time = now - Int64(clamping: limit.age.nanoseconds / 1_000_000)
            if let names = limit.names, let use = try await lastUse(pattern.prefix, keeping: names) {
                time = max(time, use)
            }
            var unused = try await unusedNames(pattern.prefix, from: .text(pattern.prefix), before: time)
            // Reading all manifests is expensive. A recent result may keep a name, but only a new one may remove it.
            let recent = recentParts.withLock { $0[limit.pattern] }.flatMap {
                (0..<Int64(clamping: limit.age.nanoseconds / 16_000_000)).contains(time - $0.time)
                    ? $0.parts : nil
            }
            var parts: Set<Digest>?
            while let last = unused.last {
                let known = try await pinResolver.pinnedContent(since: pins)
                pins = known
                var names: [String] = []
                for (name, digest) in unused
                where pattern.matches(name) && !known.keeps(name, digest) && !wasUsed(name, since: time) {
                    if ImageUse.isPart(name) {
                        if parts == nil, recent?.contains(digest) != true {
                            let found = try await partsOfImages(usedSince: time)
                            recentParts.withLock { [time] in $0[limit.pattern] = (time, found) }
                            parts = found
                        }
                        if (parts ?? recent)?.contains(digest) == true { continue }
                    }
                    if await known.originals.checkRemoteCopy(of: digest) { names.append(name) }
                }
                if !names.isEmpty { dropped += try await drop(names, unusedSince: time, pins: known) }
                // The smallest name that sorts after the last one.
                let next = Array(last.name.utf8) + [0]
                unused = try await unusedNames(pattern.prefix, from: .rawText(next), before: time)
            }
        }
        agesLooked.withLock { $0?.names -= Int64(dropped) }
        return dropped
    }

    private func partsOfImages(usedSince time: Int64) async throws -> Set<Digest> {
        try await ImageUse(index: index, pinResolver: pinResolver).parts { manifest in
            manifest.used >= time || wasUsed(manifest.reference.name.text, since: time)
        }
    }

    /// Whether the memory cache has an access that the index lacks. If so, it is queued for the index.
    private func wasUsed(_ text: String, since time: Int64) -> Bool {
        guard let name = try? ReferenceName(text), let used = cache.names.lastUse(name), used >= time
        else { return false }
        cache.touch(name, at: used)
        return true
    }

    /// Whether an expiry check is due. Checks run 256 times per shortest age limit, and whenever the number
    /// of names has grown by a tenth of the smallest name limit.
    func areAgesDue() async -> Bool {
        let now = environment.clock.milliseconds()
        let shortest = environment.configuration.maxUnused.map(\.age.nanoseconds).min() ?? 0
        let fewest = environment.configuration.maxUnused.compactMap(\.names).min()
        var names: Int64 = 0
        if fewest != nil { names = (try? await index.readers.read { try $0.totals("refs").count }) ?? 0 }
        return agesLooked.withLock { last in
            if let known = last, (0..<Int64(clamping: shortest / 256_000_000)).contains(now - known.time),
                names - known.names <= Int64(fewest ?? 0) / 10
            {
                last?.names = min(known.names, names)
                return false
            }
            last = (now, names)
            return true
        }
    }

    /// Returns the oldest access time among the `names` most recently used names with a prefix, or nil if
    /// there are fewer.
    private func lastUse(_ prefix: String, keeping names: Int) async throws -> Int64? {
        try await index.readers.read { try $0.lastUse(prefix: prefix, position: names) }
    }

    private func unusedNames(
        _ prefix: String, from start: SQLValue, before time: Int64
    ) async throws -> [(name: String, digest: Digest)] {
        try await index.readers.read {
            try $0.unusedNames(prefix: prefix, from: start, before: time, limit: Self.stepNames)
        }
    }

    private func drop(
        _ names: [String], unusedSince time: Int64, pins known: PinnedContent
    ) async throws -> Int {
        try await index.writer.transaction { stage -> [(row: BlobRow?, name: ReferenceName)] in
            // Keep names that were pinned or used since the query.
            let pins = PinnedContent(
                patterns: try self.pinResolver.pinPatterns(stage.connection), reached: known.reached,
                originals: known.originals)
            var dropped: [(row: BlobRow?, name: ReferenceName)] = []
            for text in names {
                guard let name = try? ReferenceName(text),
                    let reference = try stage.connection.reference(name),
                    !pins.keeps(text, reference.digest),
                    try stage.connection.removeReference(name, unusedSince: time)
                else { continue }
                guard let row = try stage.connection.blob(reference.digest),
                    try !stage.connection.isNamed(row.id)
                else {
                    dropped.append((nil, name))
                    continue
                }
                try stage.connection.deleteBlob(id: row.id)
                if row.location == .file { stage.dropFile(of: row.digest, size: row.size) }
                dropped.append((row, name))
            }
            return dropped
        } visible: { dropped in
            for (row, name) in dropped {
                self.cache.removed(row?.digest, [name])
                self.events.unnamed([name])
                if let row { self.events.send(.evicted(row.digest, size: row.size)) }
            }
        }.count
    }
}

extension SQLiteConnection {
    /// Returns at most `limit` names with a prefix, from `start` on, that were last used before `time`
    /// (milliseconds since 1970), with their digests.
    fileprivate func unusedNames(
        prefix: String, from start: SQLValue, before time: Int64, limit: Int
    ) throws(StoreError) -> [(name: String, digest: Digest)] {
        try all(
            """
            SELECT refs.name, blobs.digest FROM refs JOIN blobs ON blobs.id = refs.blob
            WHERE refs.name >= ? AND refs.name < ? AND refs.used < ? ORDER BY refs.name LIMIT ?
            """, start, Self.end(of: prefix), .integer(time), .integer(limit)
        ) { row throws(StoreError) in
            (row.text(0) ?? "", try row.digest(1))
        }
    }

    /// Returns the access time of the nth most recently used name with a prefix, counting from 1.
    fileprivate func lastUse(prefix: String, position: Int) throws(StoreError) -> Int64? {
        try first(
            "SELECT used FROM refs WHERE name >= ? AND name < ? ORDER BY used DESC LIMIT 1 OFFSET ?",
            .text(prefix), Self.end(of: prefix), .integer(position - 1)
        ) { $0.integer(0) }
    }

    /// UTF-8 never contains 0xff, so the prefix followed by 0xff sorts after every name with that prefix.
    private static func end(of prefix: String) -> SQLValue { .rawText(Array(prefix.utf8) + [0xff]) }

    /// Whether any name points at the blob. Stops at the first: thousands of names may share a "not found"
    /// blob.
    fileprivate func isNamed(_ id: Int64) throws(StoreError) -> Bool {
        try first("SELECT 1 FROM refs WHERE blob = ? LIMIT 1", .integer(id)) { _ in true } ?? false
    }

    /// Returns false if the reference does not exist or was used at or after `time`.
    fileprivate func removeReference(
        _ name: ReferenceName, unusedSince time: Int64
    ) throws(StoreError) -> Bool {
        try run("DELETE FROM refs WHERE name = ? AND used < ?", .text(name.text), .integer(time))
        return changedRows > 0
    }
}
