import Glibc

/// The value of a byte of a copy. A store gives up its least valuable copies first.
package struct CopyValue: Hashable, Comparable, Sendable {
    package enum Tier: UInt8, Sendable {
        case earlier
        /// One of the copies that the zone should have of content in use.
        case inUse
    }

    /// Whether it is the only copy of something that cannot be fetched again now.
    let isIrreplaceable: Bool
    package let tier: Tier
    /// The binary logarithm of the value within the tier.
    package let level: Double

    package static func < (left: CopyValue, right: CopyValue) -> Bool {
        guard left.isIrreplaceable == right.isIrreplaceable else { return right.isIrreplaceable }
        return (left.tier.rawValue, left.level) < (right.tier.rawValue, right.level)
    }

    /// Whether a copy of this value may displace the other: it is worth more even at twice its age. The margin
    /// keeps similar content from moving back and forth.
    package func displaces(_ other: CopyValue) -> Bool {
        let margin = tier == .inUse ? ValueRule.ageWeightInUse : 1
        return other < CopyValue(isIrreplaceable: isIrreplaceable, tier: tier, level: level - margin)
    }

    /// Returns the value per byte of a copy that takes only a share of its size.
    func stored(inShare share: Double) -> CopyValue {
        CopyValue(isIrreplaceable: isIrreplaceable, tier: tier, level: level - log2(share))
    }
}

/// Values a copy by the zone's use of its content, and by its standing (Sources/Cache/copies.md).
package struct ValueRule: Hashable, Sendable {
    /// Content is in use for this long after a pull.
    package static let usePeriod: Int64 = 86_400_000
    /// So small that age decides only between equal counts.
    fileprivate static let ageWeightInUse = 0.01
    private static let countWeightEarlier = 0.25
    /// Added to every age, so that pulls of the same moment are alike.
    private static let leastAge: Int64 = 10_000

    private let copies: Int
    private var isCutOff: Bool
    private let isClockFast: Bool

    /// - Parameters:
    ///   - copies: the number of copies that the zone should have.
    ///   - isCutOff: whether only copies may be impossible to fetch again.
    ///   - isClockFast: whether content ages at double speed, as it does after a long power cut.
    package init(copies: Int = 1, isCutOff: Bool = false, isClockFast: Bool = false) {
        self.copies = copies
        self.isCutOff = isCutOff
        self.isClockFast = isClockFast
    }

    /// The rule for a further copy, which is never irreplaceable.
    package var forSpares: ValueRule {
        var rule = self
        rule.isCutOff = false
        return rule
    }

    /// A daily pull can be late, so repeated pulls keep content in use for half a day longer.
    package static func isInUse(_ use: ContentUse, at now: Int64) -> Bool {
        now - use.last <= (use.count >= 1.5 ? usePeriod * 3 / 2 : usePeriod)
    }

    package func value(of use: ContentUse, as standing: CopyStanding, at now: Int64) -> CopyValue {
        let standing = copies > 1 || standing == .only ? standing : .surplus
        let age = log2(Double(max(0, now - use.last) + Self.leastAge))
        let isIrreplaceable = isCutOff && standing == .only
        if standing != .surplus, Self.isInUse(use, at: isClockFast ? now - (now - use.last) / 2 : now) {
            // The second copy of content that was pulled twice outranks the only copy of what was pulled once.
            let share = standing == .only ? 1 : 0.6
            let level = log2(use.count(at: now) * share) - Self.ageWeightInUse * age
            return CopyValue(isIrreplaceable: isIrreplaceable, tier: .inUse, level: level)
        }
        let aging: Double =
            switch standing {
            case .only: 1
            case .primary, .secondary: 6
            case .surplus: 32
            }
        let level = Self.countWeightEarlier * log2(use.count) - age - log2(aging)
        return CopyValue(isIrreplaceable: isIrreplaceable, tier: .earlier, level: level)
    }
}
