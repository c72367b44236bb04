import Support

/// A page of an inventory snapshot, which is read over TCP when the individual changes are no longer
/// available (Sources/Gossip/wire-formats.md).
package struct InventoryPage: Sendable {
    static let idLimit = 100_000

    /// The node to which the inventory belongs.
    let tag: NodeTag
    let epoch: UInt64
    /// The log's sequence number when the page was created, and the hash of all IDs.
    let sequence: UInt64
    let hash: UInt64
    package let hasMore: Bool
    /// In ascending order.
    package let ids: [UInt64]

    package init(tag: NodeTag, epoch: UInt64, sequence: UInt64, hash: UInt64, hasMore: Bool, ids: [UInt64]) {
        (self.tag, self.epoch, self.sequence, self.hash) = (tag, epoch, sequence, hash)
        (self.hasMore, self.ids) = (hasMore, ids)
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        guard try reader.read() == ExchangeKind.page.rawValue else {
            throw .malformed(
                "expected a page of the peer's cached content list, but received another message type")
        }
        tag = try NodeTag(from: &reader)
        epoch = try reader.read()
        sequence = try reader.read()
        guard sequence <= InventoryLog.sequenceLimit else {
            throw .tooLarge(sequence, limit: InventoryLog.sequenceLimit)
        }
        hash = try reader.read()
        hasMore = try reader.read(UInt8.self) & 1 != 0
        let count = try reader.readCount(limit: Self.idLimit)
        guard count > 0 || !hasMore else {
            throw .malformed("the peer's cached content list has an empty page before the last page")
        }
        var ids: [UInt64] = []
        for _ in 0..<count {
            let id: UInt64 = try reader.read()
            guard ids.last.map({ $0 < id }) ?? true else { throw .malformed("IDs out of order") }
            ids.append(id)
        }
        self.ids = ids
    }

    package var encoded: [UInt8] {
        var writer = WireWriter(capacity: 40 + 8 * ids.count)
        writer.write(ExchangeKind.page.rawValue)
        writer.write(tag.rawValue)
        writer.write(epoch)
        writer.write(sequence)
        writer.write(hash)
        writer.write(UInt8(hasMore ? 1 : 0))
        writer.writeNumber(ids.count)
        for id in ids { writer.write(id) }
        return writer.bytes
    }
}

/// A request for a page of an inventory snapshot.
struct InventoryPageRequest {
    let tag: NodeTag
    /// The last ID of the previous page; nil for the first page.
    let after: UInt64?

    init(tag: NodeTag, after: UInt64?) { (self.tag, self.after) = (tag, after) }

    init(from reader: inout WireReader) throws(WireError) {
        tag = try NodeTag(from: &reader)
        let last: UInt64 = try reader.read()
        after = try reader.read(UInt8.self) & 1 != 0 ? nil : last
    }

    var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(ExchangeKind.snapshot.rawValue)
        writer.write(tag.rawValue)
        writer.write(after ?? 0)
        writer.write(UInt8(after == nil ? 1 : 0))
        return writer.bytes
    }
}
