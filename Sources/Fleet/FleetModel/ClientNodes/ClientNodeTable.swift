import Gossip
import Support

/// The last report of each client node that has reported to this node. Times are milliseconds since 1970 and are passed in.
///
/// A client node reports to one of the site's nodes at a time. Another node may therefore have a later report of the
/// same key, which has a higher sequence number, and may see the client node online while this one does not.
package struct ClientNodeTable: Sendable {
    package struct Row: Sendable, Equatable {
        package fileprivate(set) var signed: SignedClientReport
        package fileprivate(set) var received: Int64
        /// The time of the last report or poll.
        package fileprivate(set) var seen: Int64
        /// The last processes that have reported with the key before the present one.
        fileprivate var earlierProcesses: [UInt64] = []
        /// When one of `earlierProcesses` last reported again.
        fileprivate var lastCollision: Int64?

        package var report: NodeReport { signed.report }

        package func isOnline(now: Int64) -> Bool { isRecent(seen, now: now) }

        /// Whether several machines report with the key, as the copies of a disk image do. Their reports alternate.
        package func isCloned(now: Int64) -> Bool { lastCollision.map { isRecent($0, now: now) } ?? false }

        /// A time in the future is not recent, because this node's clock was set back.
        private func isRecent(_ time: Int64, now: Int64) -> Bool {
            .milliseconds(abs(now - time)) <= report.interval * 4 + .seconds(3)
        }
    }

    package enum Outcome: Sendable { case recorded, replayed, full }

    package static let limit = 1024
    /// How long the report of a client node that is off stays.
    private static let lifetime = Duration.seconds(90 * 86_400)
    private static let processLimit = 32

    package private(set) var rows: [NodeID: Row] = [:]
    /// Counts the changes of the reports. Polls and the passing of time do not change it.
    package private(set) var revision = 0

    package init() {}

    /// In a full table, a new key replaces the one that has been offline for the longest time.
    package mutating func record(_ signed: SignedClientReport, now: Int64) -> Outcome {
        var row = Row(signed: signed, received: now, seen: now)
        if let last = rows[signed.node] {
            guard last.report.sequence < signed.report.sequence else { return .replayed }
            row.earlierProcesses = last.earlierProcesses
            row.lastCollision = last.lastCollision
            if let process = signed.report.origin?.process, let earlier = last.report.origin?.process,
                process != earlier
            {
                if row.earlierProcesses.contains(process) { row.lastCollision = now }
                row.earlierProcesses = row.earlierProcesses.suffix(Self.processLimit - 1) + [earlier]
            }
        } else if rows.count >= Self.limit {
            let offline = rows.values.filter { !$0.isOnline(now: now) }
            guard let oldest = offline.min(by: { $0.seen < $1.seen }) else { return .full }
            rows[oldest.signed.node] = nil
        }
        rows[signed.node] = row
        revision += 1
        return .recorded
    }

    /// Records that a client node's last report still holds.
    package mutating func markSeen(_ node: NodeID, at time: Int64) { rows[node]?.seen = time }

    /// Returns the client nodes that have been off for 90 days.
    package func expired(now: Int64) -> [NodeID] {
        rows.filter { .milliseconds(now - $0.value.seen) > Self.lifetime }.map(\.key)
    }

    package mutating func remove(_ node: NodeID) {
        if rows.removeValue(forKey: node) != nil { revision += 1 }
    }
}

/// The file `fleet/client-nodes` (Sources/Fleet/wire-formats.md).
extension ClientNodeTable {
    private static let magic = Array("edgenode-client-nodes-v1\n".utf8)

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(Self.magic)
        for row in rows.values.sorted(by: {
            $0.signed.node.bytes.lexicographicallyPrecedes($1.signed.node.bytes)
        }) {
            writer.writeNumber(UInt64(clamping: row.received))
            writer.writeNumber(UInt64(clamping: row.seen))
            writer.writeBlock(row.signed.bytes)
        }
        return writer.bytes
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        guard bytes.starts(with: Self.magic) else { throw .malformed("not a table of client nodes") }
        var reader = WireReader(bytes.dropFirst(Self.magic.count))
        while !reader.isAtEnd {
            let received = Int64(try reader.readNumber(limit: 1 << 53))
            let seen = Int64(try reader.readNumber(limit: 1 << 53))
            let signed = try SignedClientReport(parsing: Array(try reader.readBlock(limit: 1 << 16)))
            rows[signed.node] = Row(signed: signed, received: received, seen: seen)
        }
    }
}
