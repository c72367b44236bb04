import Gossip
import Support

/// The nodes that report with a site login that the inventory does not know (docs/reference/backup.md).
///
/// Without a receipt, nothing tells such a node from a stranger. The list is therefore bounded, and only a node that
/// appears soon after a restore is awaited, which means that rollouts count it. Times are milliseconds since 1970 and
/// are passed in.
package struct RefusedNodes: Sendable {
    /// The part that survives a restart (docs/internals/store-format.md).
    package struct Saved: Codable, Sendable, Equatable {
        /// True from a restore until the next start.
        package var isRestored = false
        /// The first start after the last restore.
        var started: Int64?
        /// Until when further nodes are awaited.
        var awaitsUntil: Int64?
        var awaited: Set<String> = []
        var dismissed: Set<String> = []

        package init() {}
    }

    package struct Entry: Sendable {
        package let signed: SignedReport
        /// The hash of the bearer token.
        package let credential: String
        let source: String
        package let first: Int64
        let last: Int64

        package var key: String { "\(signed.node)" }
    }

    package static let limit = 1024
    package static let limitPerAddress = 16
    private static let hour: Int64 = 3_600_000

    package private(set) var saved: Saved
    private let processStart: Int64
    /// By key.
    package private(set) var entries: [String: Entry] = [:]

    package init(_ saved: Saved, now: Int64) {
        self.saved = saved
        processStart = now
        guard saved.isRestored else { return }
        self.saved.isRestored = false
        self.saved.started = now
        self.saved.awaitsUntil = now + 24 * Self.hour
    }

    /// Whether the node was restored within the last 30 days.
    package func isRecentlyRestored(now: Int64) -> Bool {
        saved.started.map { $0 > now - 720 * Self.hour } ?? false
    }

    /// Returns how long running sites may still need to reach a restored node, or nil if they have had the time.
    /// - Parameter interval: the longest time between two reports of a site.
    package func secondsLeft(interval: Duration, now: Int64) -> Int? {
        guard isAwaiting(at: processStart) || !saved.awaited.isEmpty else { return nil }
        let left =
            Int(min(interval * 4, .seconds(600)).components.seconds) + 3 - Int((now - processStart) / 1000)
        return left > 0 ? left : nil
    }

    private func isAwaiting(at time: Int64) -> Bool { saved.awaitsUntil.map { time < $0 } ?? false }

    /// A full list keeps its entries, so that new keys cannot displace a node that keeps reporting.
    package mutating func record(_ signed: SignedReport, credential: String, from source: String, now: Int64)
    {
        let key = "\(signed.node)"
        let known = entries[key]
        guard !saved.dismissed.contains(key) else { return }
        if let known {
            // A replayed report must not attach another login to the key.
            guard known.signed.report.sequence < signed.report.sequence else { return }
        } else {
            guard entries.count < Self.limit,
                entries.values.count(where: { $0.source == source }) < Self.limitPerAddress
            else { return }
            // Only an enrolled node reports an address.
            if isAwaiting(at: now), signed.report.origin?.address != nil { saved.awaited.insert(key) }
        }
        entries[key] = Entry(
            signed: signed, credential: credential, source: known?.source ?? source,
            first: known?.first ?? now,
            last: now)
    }

    /// Stops awaiting a node whose receipt is forged, is from another head office, or does not admit it.
    package mutating func reject(_ key: String) {
        saved.awaited.remove(key)
    }

    /// Drops the nodes that have been silent for an hour, and those that `isSettled` selects.
    package mutating func prune(now: Int64, isSettled: (Entry) -> Bool) {
        for (key, entry) in entries where isSettled(entry) {
            entries[key] = nil
            saved.awaited.remove(key)
        }
        entries = entries.filter { now - $1.last < Self.hour }
        guard !isRecentlyRestored(now: now) || saved.awaited.count > Self.limit,
            now - processStart >= Self.hour
        else { return }
        saved.awaited.formIntersection(entries.keys)
    }

    /// Dismisses the nodes of a site, or one by its name or key, and returns how many there were.
    /// The name `*` dismisses all, and awaits no further ones.
    package mutating func dismiss(_ name: String) -> Int {
        let keys = entries.filter {
            ["*", $0, $1.signed.report.name, $1.signed.report.site.name].contains(name)
        }.keys
        for key in keys { entries[key] = nil }
        saved.dismissed.formUnion(keys)
        saved.awaited.subtract(keys)
        if name == "*" {
            saved.awaited = []
            saved.awaitsUntil = nil
        }
        return keys.count
    }

    package func status(now: Int64) -> [FleetStatus.RefusedNode] {
        entries.map { key, entry in
            let report = entry.signed.report
            return FleetStatus.RefusedNode(
                site: report.site.name, name: report.name, key: key,
                labels: report.site.labels.filter(SiteIdentity.isLabel), address: entry.source,
                lastSeenSeconds: Int(max(0, now - entry.last) / 1000), awaited: saved.awaited.contains(key))
        }.sorted { ($0.site, $0.key) < ($1.site, $1.key) }
    }
}
