import Support

/// The little that a node keeps of members that it has forgotten, or that had left when it last stopped. It admits
/// them again, carries them through key rotations, and keeps syncs from bringing forgotten members back.
struct FormerMembers: Sendable {
    struct Entry: Sendable {
        let node: NodeID
        let serial: InvitationSerial
        /// The incarnation of the last known record.
        let incarnation: Incarnation
        /// The number of key rotations that the member had passed.
        let generation: Int
        let presence: Duration
        /// False for a member that has only left, whose record this node accepts from others again.
        let isForgotten: Bool
        /// Whether the member was in this node's zone.
        let isNear: Bool
    }

    /// Beyond this number, the oldest entries are dropped.
    static let limit = 16_384
    /// How long a forgotten member is listed in sync requests after another member has sent its record.
    private static let listedFor = Duration.seconds(6 * 3600)

    /// The entries with their order of insertion.
    private var entries: [NodeTag: (entry: Entry, order: Int)] = [:]
    private var nextOrder = 0
    private var listedUntil: [NodeTag: GossipTime] = [:]
    /// The number of forgotten members of this node's zone.
    private(set) var forgottenNeighbors = 0

    subscript(tag: NodeTag) -> Entry? { entries[tag]?.entry }

    /// All entries, oldest first.
    var all: [Entry] { entries.values.sorted { $0.order < $1.order }.map(\.entry) }

    /// Call `trim` afterwards.
    mutating func add(_ entry: Entry, as tag: NodeTag) {
        remove(tag)
        entries[tag] = (entry, nextOrder)
        nextOrder += 1
        if entry.isForgotten, entry.isNear { forgottenNeighbors += 1 }
    }

    @discardableResult
    mutating func remove(_ tag: NodeTag) -> Entry? {
        guard let entry = entries.removeValue(forKey: tag)?.entry else { return nil }
        listedUntil[tag] = nil
        if entry.isForgotten, entry.isNear { forgottenNeighbors -= 1 }
        return entry
    }

    mutating func trim() {
        guard entries.count > Self.limit else { return }
        for (tag, _) in entries.sorted(by: { $0.value.order < $1.value.order }).dropLast(Self.limit) {
            remove(tag)
        }
    }

    /// Returns whether a record is one that this node has decided to forget.
    func hasForgotten(_ tag: NodeTag, at incarnation: Incarnation) -> Bool {
        self[tag].map { $0.isForgotten && incarnation <= $0.incarnation } ?? false
    }

    /// Notes that another member still passes on the record of a forgotten member.
    mutating func noteOffer(of tag: NodeTag, now: GossipTime) { listedUntil[tag] = now + Self.listedFor }

    /// The forgotten members that a sync request lists as known, which is much smaller than receiving their records.
    func listed(now: GossipTime) -> [(tag: NodeTag, incarnation: Incarnation)] {
        listedUntil.filter { now < $0.value }.keys.sorted().compactMap { tag in
            self[tag].map { (tag, $0.incarnation) }
        }
    }
}

extension FormerMembers.Entry {
    init(from reader: inout WireReader) throws(WireError) {
        node = try NodeID(from: &reader)
        serial = try InvitationSerial(from: &reader)
        incarnation = Incarnation(rawValue: try reader.read())
        generation = try reader.readCount(limit: 1 << 16)
        presence = .seconds(try reader.read(UInt32.self))
        let flags: UInt8 = try reader.read()
        (isForgotten, isNear) = (flags & 1 != 0, flags & 2 != 0)
    }

    func write(to writer: inout WireWriter) {
        writer.write(node.bytes + serial.bytes)
        writer.write(incarnation.rawValue)
        writer.writeNumber(generation)
        writer.write(UInt32(clamping: presence.components.seconds))
        writer.write(UInt8((isForgotten ? 1 : 0) | (isNear ? 2 : 0)))
    }
}
