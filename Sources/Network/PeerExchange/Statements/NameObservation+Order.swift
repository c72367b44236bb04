/// Decides which of two observations is newer (docs/reference/clusters.md, "The order of answers").
extension NameObservation {
    /// How far apart two wall clocks that are right can be, in milliseconds.
    package static let clockTolerance: Int64 = 300_000

    /// Returns whether this observation is known to be newer than `other`. If neither is, the order is unknown.
    package func isNewer(than other: NameObservation) -> Bool {
        if isCertainlyNewer(than: other) { return true }
        if other.isCertainlyNewer(than: self) { return false }
        if answer != other.answer {
            let (follows, precedes) = (other.successor == answer, successor == other.answer)
            if follows || precedes { return !precedes }
            if continues(other), !other.mayBeRollback(of: self) { return true }
        }
        return isNewerByDates(than: other)
    }

    private func isCertainlyNewer(than other: NameObservation) -> Bool {
        maximumAge.map { $0 < other.minimumAge } ?? false
    }

    /// Whether the history shows that this answer came after the other. If each has replaced the other, the
    /// history that extends the other one is the later.
    private func continues(_ other: NameObservation) -> Bool {
        guard replaced.contains(other.answer) else { return false }
        return !other.replaced.contains(answer) || replaced.starts(with: [other.answer] + other.replaced)
    }

    /// Whether the name may have returned to this answer after `other` had replaced it. An observer that missed
    /// both moves has no history of them, so only the clocks can tell.
    private func mayBeRollback(of other: NameObservation) -> Bool {
        var votes: [Bool] = []
        if let estimatedAge, let otherAge = other.estimatedAge {
            if maximumAge != nil { return estimatedAge < otherAge }
            votes.append(estimatedAge < otherAge)
        }
        let isAhead = estimatedAge == nil && other.clock.map { checked > $0 + Self.clockTolerance } ?? false
        if ClockReading.isPlausible(checked), ClockReading.isPlausible(other.checked), !isAhead {
            votes.append(checked > other.checked)
        }
        return !votes.isEmpty && votes.allSatisfy(\.self)
    }

    /// Whether plausible dates show that this answer is the later one, after a reboot has erased an exact age.
    ///
    /// A clock that is always fast or slow gives a wrong date, but the right age. A clock that was reset gives a wrong
    /// age, but the right date. So both must agree, and a date without an age needs a clock that has passed it.
    private func isNewerByDates(than other: NameObservation) -> Bool {
        guard maximumAge == nil || other.maximumAge == nil, !isDatedOnly, !other.isDatedOnly else {
            return false
        }
        if let estimatedAge, let otherAge = other.estimatedAge {
            let isAhead = maximumAge == nil && checked > other.checked + otherAge + Self.clockTolerance
            return estimatedAge < otherAge && checked > other.checked && !isAhead
        }
        guard let now = clock ?? other.clock, ClockReading.isPlausible(other.checked) else { return false }
        // That clock may be the one that gave the date, and a lead of months is more likely its error.
        let longestLead: Int64 = 90 * 86_400_000
        return checked <= now && (Self.clockTolerance + 1...longestLead).contains(checked - other.checked)
    }

    /// What the observer's wall clock would show now.
    var clock: Int64? { estimatedAge.map { checked + $0 } }
}
