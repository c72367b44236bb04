import Gossip
import Support

/// The nodes that report with a site login that the inventory does not know (docs/fleet/backup.md).
///
/// Without a receipt, nothing tells such a node from a stranger. The list is therefore bounded, and only a node that
/// appears soon after a restore is awaited, which means that rollouts count it. Times are milliseconds since 1970 and
/// are passed in.
package struct RefusedNodes: Sendable {
    /// The part that survives a restart (Sources/Fleet/state-formats.md).
    package struct Saved: Codable, Sendable, Equatable {
        /// True from a restore until the next start.
        package var isRestored = false
        /// The first start after the last restore.
        package var started: Int64?
        /// Until when further nodes are awaited.
        var awaitsUntil: Int64?
        var awaited: Set<String> = []
        var dismissed: Set<String> = []
        /// The number of the cluster's revocation list at `started`.
        var epoch: UInt64?
        /// The entries of the awaited nodes, by key.
        var entries: [String: SavedEntry]?

        package init() {}
    }

    struct SavedEntry: Codable, Sendable, Equatable {
        /// A `SignedReport` in base64url.
        let report: String
        let credential: String
        let source: String
        let last: Int64
    }

    package struct Entry: Sendable {
        package let signed: SignedReport
        /// The hash of the bearer token.
        package let credential: String
        let source: String
        package let first: Int64
        package let last: Int64

        package var key: String { "\(signed.node)" }
    }

    /// The nodes as operators get to know them.
    package struct Listing: Sendable, Equatable {
        package var shown: [FleetStatus.RefusedNode] = []
        /// The awaited nodes that claim a known site. Only their number may be shown, because an operator would adopt
        /// a stranger's key.
        package var hidden: [FleetStatus.RefusedNode] = []

        package init() {}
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
        for (key, entry) in saved.entries.orEmpty where saved.awaited.contains(key) {
            guard let signed = try? SignedReport(parsing: Base64URL.decode(entry.report) ?? []) else {
                continue
            }
            entries[key] = Entry(
                signed: signed, credential: entry.credential, source: entry.source, first: entry.last,
                last: entry.last)
        }
        guard saved.isRestored else { return }
        self.saved.isRestored = false
        self.saved.started = now
        self.saved.awaitsUntil = now + 24 * Self.hour
    }

    /// Whether the node was restored within the last 30 days.
    package func isRecentlyRestored(now: Int64) -> Bool {
        saved.started.map { $0 > now - 720 * Self.hour } ?? false
    }

    /// Records the number of the cluster's revocation list at the first start after a restore.
    package mutating func start(inEpoch epoch: UInt64) {
        if saved.started != nil, saved.epoch == nil { saved.epoch = epoch }
    }

    /// Returns the epoch of a recent restore.
    package func restoredEpoch(now: Int64) -> UInt64? { isRecentlyRestored(now: now) ? saved.epoch : nil }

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
        // Saving every report would rewrite the file all the time.
        guard saved.awaited.contains(key), saved.entries?[key].map({ now - $0.last >= Self.hour }) ?? true
        else { return }
        saved.entries.orEmpty[key] = SavedEntry(
            report: Base64URL.encode(signed.bytes), credential: credential, source: known?.source ?? source,
            last: now)
    }

    /// Stops awaiting a node whose receipt is forged, is from another head office, or does not admit it.
    package mutating func reject(_ key: String) {
        saved.awaited.remove(key)
    }

    /// Drops the nodes that `isSettled` selects, and those that have been silent for an hour. Silent nodes that are
    /// awaited stay while the restore is recent.
    package mutating func prune(now: Int64, isSettled: (Entry) -> Bool) {
        for (key, entry) in entries where isSettled(entry) {
            entries[key] = nil
            saved.awaited.remove(key)
        }
        let kept = isRecentlyRestored(now: now) ? saved.awaited : []
        entries = entries.filter { now - max($1.last, processStart) < Self.hour || kept.contains($0) }
        let awaited = saved.awaited.intersection(entries.keys)
        saved.awaited = awaited
        saved.entries.orEmpty = saved.entries.orEmpty.filter { awaited.contains($0.key) }
    }

    package func isDismissed(_ key: String) -> Bool { saved.dismissed.contains(key) }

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

    /// An operator can also adopt a node that is not shown, by the key on its machine.
    package func status(hiding known: KnownSites, now: Int64) -> Listing {
        var listing = Listing()
        for (key, entry) in entries {
            let report = entry.signed.report
            let node = FleetStatus.RefusedNode(
                site: report.site.name, name: report.name, key: key,
                labels: report.site.labels.filter(SiteIdentity.isLabel), address: entry.source,
                lastSeenSeconds: Int(max(0, now - entry.last) / 1000), awaited: saved.awaited.contains(key))
            if !known.isClaimed(by: report) {
                listing.shown.append(node)
            } else if node.awaited {
                listing.hidden.append(node)
            }
        }
        listing.shown.sort { ($0.site, $0.key) < ($1.site, $1.key) }
        listing.hidden.sort { $0.key < $1.key }
        return listing
    }
}
