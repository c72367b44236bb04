import Support

/// What a site has decided for one rollout, as far as one machine knows: the active revision, and the site's rollbacks
/// (Sources/Fleet/rollouts.md, "The record of a site").
package struct ReleaseRecord: Codable, Sendable, Equatable {
    package static let endedLimit = 16

    /// The `id` of the active revision.
    package var active: UInt64
    /// Its number.
    package var revision: Int
    package var order: SiteRelease.Order
    /// Whether a neighbor has checked the active revision. Reports leave this out, and it is true in their records.
    package var isServed = true
    /// True if the node has installed the content as a new machine, regardless of the window.
    package var isFirstInstall: Bool?
    /// The rollback that has chosen the active revision. Its `newest` is the revision that it rejects.
    package var rollback: SiteRelease.Order?
    /// The rollbacks that were undone, or replaced by another one or by a revision with other content, in ascending order.
    package var ended: [SiteRelease.Order] = []

    package init(active: Rollout, order: SiteRelease.Order) {
        self.active = active.id
        revision = active.revision
        self.order = order
    }

    private var orders: [SiteRelease.Order] { ended + [order, rollback].compactMap(\.self) }

    var isValid: Bool {
        ended.count <= Self.endedLimit && orders.allSatisfy { (0...1 << 53).contains($0.time) }
    }

    /// False if the record refers to a newer list, without which its decisions make no sense.
    package func isCovered(by list: Rollout) -> Bool {
        active <= list.serial && orders.allSatisfy { $0.newest <= list.serial }
    }

    /// Returns the later of two records, with the ended rollbacks of both.
    ///
    /// A rollback stays until a node says that it has ended, because only the content of a later revision decides that.
    package func merging(_ other: ReleaseRecord) -> ReleaseRecord {
        let ended = Set(ended + other.ended)
        func rank(_ record: ReleaseRecord) -> (Int, SiteRelease.Order, SiteRelease.Order, UInt64, Int) {
            let kind = record.rollback.map { ended.contains($0) ? 0 : 2 } ?? 1
            let rollback = record.rollback ?? SiteRelease.Order(newest: 0)
            return (kind, rollback, record.order, record.active, record.isFirstInstall == true ? 0 : 1)
        }
        var later = rank(self) < rank(other) ? other : self
        later.ended = ended.sorted().suffix(Self.endedLimit)
        return later
    }
}

extension ReleaseRecord {
    private struct Parts: OptionSet {
        let rawValue: Int

        static let record = Parts(rawValue: 1)
        static let active = Parts(rawValue: 2)
        static let firstInstall = Parts(rawValue: 4)
        static let order = Parts(rawValue: 8)
        static let rollback = Parts(rawValue: 16)
        static let ended = Parts(rawValue: 32)
    }

    /// The usual record takes two bytes (Sources/Fleet/wire-formats.md, "Records of sites").
    /// - Parameters:
    ///   - serial: a number that the reader knows, and that is likely to be the `id` of the active revision.
    ///   - endedLimit: how many of the latest ended rollbacks to write.
    static func write(
        _ record: ReleaseRecord?, to writer: inout WireWriter, serial: UInt64 = 0,
        endedLimit: Int = endedLimit
    ) {
        guard let record else { return writer.writeNumber(0) }
        let ended = record.ended.suffix(endedLimit)
        let order = record.order == SiteRelease.Order(newest: record.active) ? nil : record.order
        var parts = Parts.record
        if record.active != serial { parts.insert(.active) }
        if record.isFirstInstall == true { parts.insert(.firstInstall) }
        if order != nil { parts.insert(.order) }
        if record.rollback != nil { parts.insert(.rollback) }
        if !ended.isEmpty { parts.insert(.ended) }
        writer.writeNumber(parts.rawValue)
        writer.writeNumber(record.revision)
        if parts.contains(.active) { writer.writeNumber(record.active) }
        if !ended.isEmpty { writer.writeNumber(ended.count) }
        for order in [order, record.rollback].compactMap(\.self) + ended {
            writer.writeNumber(order.newest)
            writer.writeNumber(UInt64(clamping: order.time))
        }
    }

    init?(from reader: inout WireReader, serial: UInt64 = 0) throws(WireError) {
        let parts = Parts(rawValue: try reader.readCount(limit: 63))
        guard parts.contains(.record) else { return nil }
        revision = try reader.readCount(limit: 1 << 31)
        active = parts.contains(.active) ? try reader.readNumber(limit: 1 << 53) : serial
        isFirstInstall = parts.contains(.firstInstall) ? true : nil
        let endedCount = parts.contains(.ended) ? try reader.readCount(limit: Self.endedLimit) : 0
        order = parts.contains(.order) ? try Self.readOrder(from: &reader) : SiteRelease.Order(newest: active)
        if parts.contains(.rollback) { rollback = try Self.readOrder(from: &reader) }
        for _ in 0..<endedCount { ended.append(try Self.readOrder(from: &reader)) }
    }

    /// The limit of the time leaves room for the decisions that must follow this one.
    private static func readOrder(from reader: inout WireReader) throws(WireError) -> SiteRelease.Order {
        SiteRelease.Order(
            newest: try reader.readNumber(limit: 1 << 53), time: Int64(try reader.readNumber(limit: 1 << 52)))
    }
}

/// The records of one site, by the rollout's name.
extension [String: ReleaseRecord] {
    func write(to writer: inout WireWriter) {
        writer.writeNumber(count)
        for (name, record) in sorted(by: { $0.key < $1.key }) {
            writer.writeText(name)
            ReleaseRecord.write(record, to: &writer)
        }
    }

    init(records reader: inout WireReader) throws(WireError) {
        self = [:]
        for _ in 0..<(try reader.readCount(limit: 4 * Rollout.countLimit)) {
            let name = try reader.readText(limit: 63)
            self[name] = try ReleaseRecord(from: &reader)
        }
    }
}
