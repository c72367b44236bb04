package import StatusReport
package import Support

/// One member's part of the survival figure: the items of which it is the holder with the lowest node tag
/// (Sources/Gossip/wire-formats.md, "Store profiles").
package struct SurvivalShare: Hashable, Sendable {
    package typealias Amount = NodeStatus.Survival.Amount
    package typealias Reason = NodeStatus.Survival.Reason

    /// The order of the amounts on the wire. Nil stands for the content that survives.
    private static let order: [Reason?] = [
        nil, .copying, .noRoom, .noLocalMember, .notTrusted, .private, .copyingOff, .olderRelease, .hosted,
        .prefetched,
    ]

    /// The amounts by the reason why they do not survive.
    package var amounts: [Reason?: Amount] = [:]
    /// Whether nothing has changed since the member began to count.
    package var isCurrent = true

    package init() {}

    /// Bytes after the known fields are ignored.
    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        isCurrent = try reader.read(UInt8.self) & 1 != 0
        for reason in Self.order {
            let size = try reader.readNumber(limit: UInt64(StoreDeclaration.byteLimit))
            let amount = Amount(bytes: Int64(size), names: Int64(try reader.readNumber(limit: 1 << 32)))
            if amount != Amount() { amounts[reason] = amount }
        }
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(UInt8(isCurrent ? 1 : 0))
        for amount in Self.order.map({ amounts[$0] ?? Amount() }) {
            writer.writeNumber(UInt64(clamping: amount.bytes))
            writer.writeNumber(UInt64(clamping: amount.names))
        }
        return writer.bytes
    }
}

extension NodeStatus.Survival {
    /// Sets the amounts to the sum of the members' shares.
    mutating func count(_ shares: [SurvivalShare]) {
        guard !shares.isEmpty else { return }
        var (sums, all): ([Reason?: Amount], Amount) = ([:], Amount())
        for (reason, amount) in shares.flatMap(\.amounts) {
            sums[reason, default: Amount()] += amount
            all += amount
        }
        (total, surviving) = (all, sums[nil] ?? Amount())
        atRisk = Reason.allCases.compactMap { reason in sums[reason].map { Gap(reason, $0) } }
    }
}
