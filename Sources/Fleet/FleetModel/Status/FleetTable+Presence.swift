import Gossip
import Support

/// Head office nodes tell each other which nodes have polled, because a site polls only one of them.
extension FleetTable {
    /// Encodes the nodes that have polled since a time.
    package func presence(since start: Int64, now: Int64) -> [UInt8] {
        var writer = WireWriter()
        for (node, row) in rows where row.latest.seen >= start && row.latest.seen > row.received {
            writer.write(node.bytes)
            writer.writeNumber(row.signed.report.sequence)
            writer.writeNumber(UInt64(clamping: now - row.latest.seen))
            writer.writeNumber(row.isForwardable(now: now) ? 0 : 1)
        }
        return writer.bytes
    }

    /// Marks the listed nodes as seen, except those of which this table lacks the latest report.
    /// - Returns: false if such a report is too old to be forwarded.
    @discardableResult
    package mutating func merge(presence bytes: [UInt8], now: Int64) throws(WireError) -> Bool {
        var hasAll = true
        var reader = WireReader(bytes)
        while !reader.isAtEnd {
            let node = NodeID(bytes: Array(try reader.readBytes(NodeID.byteCount)))
            let sequence = try reader.readNumber()
            let age = Int64(try reader.readNumber(limit: 1 << 53))
            let isOld = try reader.readNumber() & 1 != 0
            guard let node, let row = rows[node], row.signed.report.sequence >= sequence else {
                if isOld { hasAll = false }
                continue
            }
            if now - age > row.latest.seen { markSeen(node, at: now - age) }
        }
        return hasAll
    }
}
