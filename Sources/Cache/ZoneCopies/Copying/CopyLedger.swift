package import PullThrough
internal import Support

/// Remembers the outcomes of offers and the names that were removed on purpose, so that copying ends. It is a
/// pure value of bounded size.
package struct CopyLedger: Sendable {
    package typealias Instant = ContinuousClock.Instant

    /// The last outcome of offering one item to one member.
    package struct Entry: Sendable, Equatable {
        package let outcome: CopyOutcome
        /// The item is not offered to the member again before this time.
        package let retry: Instant
        fileprivate let count: Int

        /// Whether the offer is repeated even if nothing else happens in the zone.
        package var isRepeated: Bool {
            let isDelayedReplacement = outcome == .stored && count >= CopyLedger.promptReplacements
            return ([.failed, .noRoom, .arriving].contains(outcome) || isDelayedReplacement) && count <= 6
        }
    }

    private static let lifetime = Duration.seconds(86_400)
    private static let short = Backoff(initial: .seconds(15), maximum: .seconds(3600))
    private static let long = Backoff(initial: .seconds(60), maximum: lifetime / 2)
    /// The number of times that a member's copy is replaced without delay.
    private static let promptReplacements = 3

    private var entries = ExpiringCache<Int, Entry>(limit: 1 << 17)
    private var withdrawn = ExpiringCache<UInt64, Void>(limit: 1 << 17)

    package init() {}

    /// Returns the outcome that stands in for an offer, or nil if the offer may be made.
    /// - Parameter key: identifies the item and the member.
    package func standingOutcome(of key: Int, for reason: CopyOffer.Reason, now: Instant) -> Entry? {
        guard let entry = entries.value(for: key, now: now), now < entry.retry else { return nil }
        return Self.applies(entry.outcome, to: reason) ? entry : nil
    }

    @discardableResult
    package mutating func note(
        _ outcome: CopyOutcome, of key: Int, for reason: CopyOffer.Reason, now: Instant
    )
        -> Entry?
    {
        guard Self.applies(outcome, to: reason) else { return nil }
        let count = entries.value(for: key, now: now).flatMap { $0.outcome == outcome ? $0.count : nil } ?? 0
        let delay: Duration =
            switch outcome {
            case .stored, .held:
                count + 1 < Self.promptReplacements
                    ? .zero : Self.long.delay(doublings: count + 1 - Self.promptReplacements)
            case .superseded, .refused: Self.long.delay(doublings: count)
            case .arriving, .noRoom, .failed: Self.short.delay(doublings: count)
            }
        let entry = Entry(outcome: outcome, retry: now + delay, count: count + 1)
        entries.set(entry, for: key, until: now + Self.lifetime)
        return entry
    }

    /// New content is offered at once, unless the member has refused it or has it in another form. Two members
    /// would otherwise offer each other equal answers forever, because confirming a name stores it anew.
    private static func applies(_ outcome: CopyOutcome, to reason: CopyOffer.Reason) -> Bool {
        reason == .replacement || outcome == .refused || reason == .new && outcome == .held
    }

    package var hasWithdrawals: Bool { withdrawn.count > 0 }

    /// Stops replacing the copies of a name for a day.
    package mutating func withdraw(_ name: UInt64, now: Instant) {
        withdrawn.set((), for: name, until: now + Self.lifetime)
    }

    /// Ends a withdrawal, because the name was stored again.
    package mutating func restore(_ name: UInt64) { withdrawn.remove(name) }

    package func isWithdrawn(_ name: UInt64, now: Instant) -> Bool {
        withdrawn.value(for: name, now: now) != nil
    }
}
