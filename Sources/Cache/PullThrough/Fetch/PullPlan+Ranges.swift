/// Plans separate range requests for bytes that the main transfer will not reach soon.
extension PullPlan {
    /// Requests the whole body, for a reader that needs more than ranges, such as a peer that follows the
    /// contiguous prefix.
    package mutating func wantAll() { if isLazy { asked = nil } }

    /// Returns whether the main transfer is paused well before `offset`.
    package func isLazy(beyond offset: Int64) -> Bool {
        isLazy && offset > self.offset + TransferPolicy.nearby
    }

    var wantsWhole: Bool {
        guard let asked, let total else { return true }
        return total <= body.fillLimit || asked >= total / 2
    }

    /// Whether the main transfer is paused and enough has been requested to justify fetching the whole body.
    package var isDue: Bool { isLazy && wantsWhole }

    /// Returns the prefix of `range` that no range request is fetching yet.
    package func free(_ range: Range<Int64>) -> Range<Int64> {
        let next = parts.map(\.lowerBound).filter { $0 > range.lowerBound }.min() ?? .max
        return range.lowerBound..<min(range.upperBound, next)
    }

    /// Returns whether the main transfer is about to reach `offset`, the position of a range request.
    package func isAbout(toBring offset: Int64) -> Bool {
        !isLazy && !isFromNodes && !isPassedOn && self.offset + TransferPolicy.nearby >= offset
    }

    /// Records that a reader is waiting for a range whose first byte is missing.
    /// - Returns: the source plan for a separate request; nil if the main transfer or another request will
    ///   fetch the range.
    package mutating func want(_ range: Range<Int64>, now: Instant) -> SourcePlan? {
        guard !isFromNodes, !isPassedOn, let source = sources.forPart(),
            !parts.contains(where: { $0.contains(range.lowerBound) })
        else { return nil }
        if !isLazy {
            // The first reader may get here before the plan has recorded that readers were admitted.
            let seconds = begun.map { (now - $0.at) / .seconds(1) } ?? 0
            let pace = seconds > 0 ? Double(offset - (begun?.offset ?? offset)) / seconds : 0
            let reach = max(pace * (policy.nearFront / .seconds(1)), Double(TransferPolicy.nearby))
            if Double(range.lowerBound - offset) <= reach { return nil }
        }
        asked = asked.map { $0 + range.upperBound - range.lowerBound }
        // The main transfer is about to resume from here, so a second request for the same bytes gains
        // nothing.
        if isDue, range.lowerBound - offset <= TransferPolicy.nearby { return nil }
        parts.append(range)
        return source
    }

    /// Records the end of a range request. If it failed, the main transfer must resume and fetch the range
    /// for its readers.
    package mutating func ended(_ range: Range<Int64>, failed: Bool) {
        parts.removeAll { $0 == range }
        if failed { wantAll() }
    }
}
