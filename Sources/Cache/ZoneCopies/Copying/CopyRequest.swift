package import ChunkStore
package import CopyPlacement
package import PullThrough
package import Support

internal import struct FoundationEssentials.Date

/// A batch of cached items that a node offers to a neighbor.
package struct CopyOffer: Hashable, Sendable {
    package enum Reason: UInt8, Hashable, Sendable {
        /// The zone has lost a copy, or never had enough.
        case replacement = 0
        /// The items have just entered the zone.
        case new = 1
        /// The sender is about to lose the items, and a client may be waiting.
        case urgent = 2
    }

    package struct Item: Hashable, Sendable {
        /// The sender's claim. Its times, validator and checksum are not sent.
        package var reference: Reference
        /// The time since the item was last used on the sender.
        package var idle: Duration
        /// The zone's use of the item's blob, with the present at time 0. Release 0.6.0 sends none.
        package var use: ContentUse?

        /// The use by which the copy is valued.
        var knownUse: ContentUse { use ?? ContentUse(last: -Int64(idle / .milliseconds(1))) }

        package init(_ reference: Reference, idle: Duration) {
            (self.reference, self.idle) = (reference, idle)
        }
    }

    /// Returns the standing that a copy of this size has on the receiver. A small object is valued like an only copy on
    /// every node, because the layers that need it may be.
    static func standing(ofSize size: Int64, for reason: Reason, in store: ChunkStore) -> CopyStanding {
        reason == .urgent || size <= Int64(store.configuration.smallObjectLimit) ? .only : .secondary
    }

    package static let itemLimit = 128
    static let headLimit = 16

    package var id: UInt64
    package var reason: Reason
    package var heads: [CopiedTreeHead]
    package var items: [Item]

    package init(id: UInt64, reason: Reason, heads: [CopiedTreeHead], items: [Item]) {
        (self.id, self.reason, self.heads, self.items) = (id, reason, heads, items)
    }
}

/// A request to `PeerService.copies` (Sources/Gossip/wire-formats.md, "Offers of copies").
package enum CopyRequest: Hashable, Sendable {
    /// - isBusy: whether clients keep the sender busy.
    case offer(CopyOffer, isBusy: Bool)
    /// Asks again for the result of an offer.
    case poll(id: UInt64, isBusy: Bool)
    /// The inventory IDs of names that were removed on purpose.
    case withdrawal([UInt64])

    static let withdrawalLimit = 4096
    private static let nameLimit = ReferenceName.maximumByteCount
    private static let idleLimit: UInt64 = 1 << 42

    /// Returns nil for a request of a later release. Bytes after the known fields are ignored.
    package init?(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        switch try reader.read(UInt8.self) {
        case 1:
            let (id, flags): (UInt64, UInt8) = (try reader.read(), try reader.read())
            guard let reason = CopyOffer.Reason(rawValue: try reader.read()) else { return nil }
            var offer = CopyOffer(id: id, reason: reason, heads: [], items: [])
            for _ in 0..<(try reader.readCount(limit: CopyOffer.headLimit)) {
                let database = try reader.readText(limit: Self.nameLimit)
                offer.heads.append(
                    CopiedTreeHead(database: database, note: Array(try reader.readBlock(limit: 64 << 10))))
            }
            for _ in 0..<(try reader.readCount(limit: CopyOffer.itemLimit)) {
                offer.items.append(try Self.item(from: &reader))
            }
            for index in offer.items.indices where flags & 2 != 0 {
                offer.items[index].use = try ContentUse(from: &reader)
            }
            self = .offer(offer, isBusy: flags & 1 != 0)
        case 2: self = .poll(id: try reader.read(), isBusy: try reader.read(UInt8.self) & 1 != 0)
        case 3:
            var ids: [UInt64] = []
            for _ in 0..<(try reader.readCount(limit: Self.withdrawalLimit)) { ids.append(try reader.read()) }
            self = .withdrawal(ids)
        default: return nil
        }
    }

    private static func name(from reader: inout WireReader) throws(WireError) -> ReferenceName {
        let text = try reader.readText(limit: nameLimit)
        do { return try ReferenceName(text) } catch { throw .malformed("invalid name: \(error)") }
    }

    private static func item(from reader: inout WireReader) throws(WireError) -> CopyOffer.Item {
        let (name, digest) = (try name(from: &reader), try Digest(from: &reader))
        let size = Int64(try reader.readNumber(limit: 1 << 40))
        let flags: UInt8 = try reader.read()
        guard let verified = Verification(rawValue: Int(try reader.read(UInt8.self))) else {
            throw .malformed("unknown verification type")
        }
        let (type, origin) = (try reader.readText(limit: 1024), try reader.readText(limit: 1024))
        let never = Date(timeIntervalSince1970: 0)
        let reference = Reference(
            name: name, digest: digest, size: size, learned: never, checked: never, origin: Origin(origin),
            contentType: type.isEmpty ? nil : type, verified: verified,
            access: flags & 1 != 0 ? .public : .private)
        return CopyOffer.Item(reference, idle: .milliseconds(try reader.readNumber(limit: idleLimit)))
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        switch self {
        case .offer(let offer, let isBusy):
            writer.write(UInt8(1))
            writer.write(offer.id)
            let hasUses = offer.items.contains { $0.use != nil }
            writer.write(UInt8((isBusy ? 1 : 0) | (hasUses ? 2 : 0)))
            writer.write(offer.reason.rawValue)
            writer.writeNumber(offer.heads.count)
            for head in offer.heads {
                writer.writeText(head.database)
                writer.writeBlock(head.note)
            }
            writer.writeNumber(offer.items.count)
            for item in offer.items { Self.write(item, to: &writer) }
            for item in offer.items where hasUses { item.knownUse.write(to: &writer) }
        case .poll(let id, let isBusy):
            writer.write(UInt8(2))
            writer.write(id)
            writer.write(UInt8(isBusy ? 1 : 0))
        case .withdrawal(let ids):
            writer.write(UInt8(3))
            writer.writeNumber(ids.count)
            for id in ids { writer.write(id) }
        }
        return writer.bytes
    }

    private static func write(_ item: CopyOffer.Item, to writer: inout WireWriter) {
        let reference = item.reference
        writer.writeText(reference.name.text)
        reference.digest.write(to: &writer)
        writer.writeNumber(UInt64(reference.size))
        writer.write([reference.access == .public ? 1 : 0, UInt8(reference.verified.rawValue)])
        for text in [reference.contentType ?? "", reference.origin.text] {
            writer.writeText(String(String.UnicodeScalarView(text.unicodeScalars.prefix(256))))
        }
        writer.writeNumber(min(UInt64(clamping: Int64(item.idle / .milliseconds(1))), idleLimit))
    }
}

/// The reply to an offer that the receiver has finished. Until then, the reply is empty.
package struct CopyResult: Hashable, Sendable {
    /// The receiver's room afterwards.
    package var room: CopyRoom
    /// One for each offered item.
    package var outcomes: [CopyOutcome]

    package init(room: CopyRoom, outcomes: [CopyOutcome]) { (self.room, self.outcomes) = (room, outcomes) }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        func size() throws(WireError) -> Int64 {
            min(max(try reader.read(), -StoreDeclaration.byteLimit), StoreDeclaration.byteLimit)
        }
        room = CopyRoom(free: try size(), surplus: try size(), duplicate: try size())
        outcomes = try reader.readBlock(limit: CopyOffer.itemLimit).map {
            CopyOutcome(rawValue: $0) ?? .refused
        }
        room.victim = try CopyRoom.Victim(trailing: &reader)
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        for size in [room.free, room.surplus, room.duplicate] { writer.write(size) }
        writer.writeBlock(outcomes.map(\.rawValue))
        room.victim?.write(to: &writer)
        return writer.bytes
    }
}
