/// The registries' last verdicts on logins, as this node and its neighbors have seen them (Sources/Security/access.md).
///
/// It is a pure value. All times are seconds since 1970 on this node's clock.
package struct LoginLedger: Sendable {
    package typealias Key = LoginReport.Key

    package struct Entry: Sendable {
        /// The time of the verdict.
        package var time: Int64
        /// See `LoginReport`.
        package var generation: Int64
        package var serial: Int64
        /// The value of `LoginLedger.sequence` at the last change.
        fileprivate var change = 1
        /// The value of `time` at the last change. Frequent acceptances move only `time`.
        fileprivate var changeTime: Int64

        package init(time: Int64, generation: Int64 = 0, serial: Int64 = 0) {
            (self.time, self.generation, self.serial, changeTime) = (time, generation, serial, time)
        }

        package var isAccepted: Bool { generation.isMultiple(of: 2) }
    }

    /// The effects of a neighbor's reports.
    package struct Merge: Equatable, Sendable {
        package var isChanged = false
        /// The logins that were accepted before, and are rejected now.
        package var revoked: [Key] = []
        /// Whether a rejection that this node saw overruled an acceptance, which its neighbors must learn.
        package var hasOverruled = false
    }

    package static let (subjectLimit, entriesPerSubject, unmatchedLimit) = (1024, 64, 256)
    /// A time further ahead than this many seconds shows that the clock was set back.
    private static let lead: Int64 = 300

    /// The entries by subject and hash. Expired and rejected ones stay until the limits displace them, so that a
    /// node that was off cannot bring them back.
    package private(set) var entries: [String: [String: Entry]]
    /// The times of rejections of logins without an entry. Most are mistyped passwords, so they are not reported,
    /// and displace no entry.
    package private(set) var unmatched: [Key: Int64]
    /// Counts the changes. The entries passed to `init` are change 1.
    package private(set) var sequence = 1

    package init(_ entries: [String: [String: Entry]] = [:], unmatched: [Key: Int64] = [:]) {
        (self.entries, self.unmatched) = (entries, unmatched)
    }

    package subscript(key: Key) -> Entry? { entries[key.subject]?[key.hash] }

    /// Returns the time at which the registry last accepted any login for the subject.
    package func lastAcceptance(for subject: String) -> Int64? {
        entries[subject]?.values.lazy.filter(\.isAccepted).map(\.time).max()
    }

    // MARK: this node's verdicts

    /// Records an acceptance.
    /// - Parameter resolution: a repeated acceptance within this many seconds does not count as a change.
    /// - Returns: whether it is a change.
    @discardableResult
    package mutating func accept(_ key: Key, now: Int64, resolution: Int64 = 0) -> Bool {
        // An entry from the future, after the clock was set back, would make this one look replaced.
        if let last = lastAcceptance(for: key.subject), last > now {
            for (hash, entry) in entries[key.subject] ?? [:] where entry.isAccepted && entry.time > now {
                entries[key.subject]?[hash]?.time -= last - now
            }
        }
        let known = self[key]
        if let known, known.isAccepted, abs(now - known.changeTime) < resolution {
            entries[key.subject]?[key.hash]?.time = now
            return false
        }
        let generation = known.map { $0.isAccepted ? $0.generation : Self.next($0.generation) } ?? 0
        // The clock orders acceptances on nodes that have not heard of each other's.
        let serial = min(max(Self.next(known?.serial ?? 0), now), LoginReport.numberLimit)
        set(key, Entry(time: now, generation: generation, serial: serial))
        trim()
        return true
    }

    /// Records the rejection of a login that has an entry.
    /// - Returns: whether the login was accepted before.
    @discardableResult
    package mutating func reject(_ key: Key, now: Int64) -> Bool {
        guard let known = self[key], known.isAccepted else {
            entries[key.subject]?[key.hash]?.time = now
            return false
        }
        set(key, Entry(time: now, generation: Self.next(known.generation)))
        return true
    }

    /// Records the rejection of a login without an entry, which a neighbor that is down may have accepted.
    package mutating func rejectUnmatched(_ key: Key, now: Int64) {
        unmatched[key] = now
        guard unmatched.count > Self.unmatchedLimit,
            let oldest = unmatched.min(by: { ($0.value, $0.key.hash) < ($1.value, $1.key.hash) })
        else { return }
        unmatched[oldest.key] = nil
    }

    /// Keeps the ages of the entries that have changed since `init` when the clock is set.
    package mutating func clockMoved(by seconds: Int64) {
        entries = entries.mapValues { hashes in
            hashes.mapValues { entry in
                var moved = entry
                if entry.change > 1 { moved.time += seconds }
                return moved
            }
        }
    }

    // MARK: neighbors

    /// Returns the entries that have changed after `sequence`, except for acceptances whose age is unknown.
    package func reports(after sequence: Int, now: Int64) -> [LoginReport] {
        guard sequence < self.sequence else { return [] }
        let changed = entries.flatMap { subject, hashes in
            hashes.filter { $0.value.change > sequence }.map { (Key(subject: subject, hash: $0), $1) }
        }
        return changed.filter { !$1.isAccepted || $1.time <= now + Self.lead }
            .sorted { ($0.0.subject, $0.0.hash) < ($1.0.subject, $1.0.hash) }
            .map { key, entry in
                LoginReport(
                    key, generation: entry.generation, serial: entry.serial,
                    age: min(max(0, now - entry.time), LoginReport.numberLimit))
            }
    }

    /// Applies a trusted neighbor's reports.
    package mutating func merge(_ reports: [LoginReport], now: Int64) -> Merge {
        var merge = Merge()
        for report in reports {
            guard let entry = entry(after: report, now: now) else { continue }
            merge.isChanged = true
            if self[report.key]?.isAccepted == true, !entry.isAccepted { merge.revoked.append(report.key) }
            if entry.generation > report.generation { merge.hasOverruled = true }
            set(report.key, entry)
        }
        trim()
        return merge
    }

    /// Returns the entry that results from a report, or nil if the report has no news.
    private func entry(after report: LoginReport, now: Int64) -> Entry? {
        var reported = Entry(time: now - report.age, generation: report.generation, serial: report.serial)
        let known = self[report.key]
        if let known, known.generation >= report.generation {
            guard known.generation == report.generation, known.isAccepted else { return nil }
            reported.serial = max(known.serial, report.serial)
            if known.time > now + Self.lead { return reported }
            // A neighbor whose clock stood still while it was off must not renew an acceptance by repeating it.
            guard report.serial > known.serial else { return nil }
            return Entry(
                time: max(known.time, reported.time), generation: known.generation, serial: report.serial)
        }
        // The neighbor may not have known of a rejection here. Each of the two times is rounded to a second.
        let rejection = known.map { $0.isAccepted || $0.time > now ? nil : $0.time } ?? unmatched[report.key]
        guard report.isAccepted, let rejection, rejection > reported.time + 1 else { return reported }
        return Entry(time: min(rejection, now), generation: Self.next(report.generation))
    }

    // MARK: limits

    private static func next(_ number: Int64) -> Int64 { min(number + 1, LoginReport.numberLimit) }

    private mutating func set(_ key: Key, _ entry: Entry) {
        sequence += 1
        unmatched[key] = nil
        var hashes = entries.removeValue(forKey: key.subject) ?? [:]
        hashes[key.hash] = entry
        hashes[key.hash]?.change = sequence
        if hashes.count > Self.entriesPerSubject,
            let oldest = hashes.min(by: { ($0.value.time, $0.key) < ($1.value.time, $1.key) })
        {
            hashes[oldest.key] = nil
        }
        entries[key.subject] = hashes
    }

    private mutating func trim() {
        guard entries.count > Self.subjectLimit else { return }
        let newest = entries.map { ($0.value.values.lazy.map(\.time).max() ?? .min, $0.key) }
        for (_, subject) in newest.sorted(by: <).dropLast(Self.subjectLimit) { entries[subject] = nil }
    }
}
