/// Follows the readers: fetches ranges that the main transfer will not reach soon, and parks the main transfer while
/// nobody needs its bytes.
extension PullPlan {
    /// Whether the body may exceed the fill limit, and the first reader needs a range that is small or far
    /// beyond the received bytes.
    var wantsOnlyRange: Bool {
        guard progress.begun == nil, body.window == nil, progress.total ?? .max > body.fillLimit else {
            return false
        }
        return body.firstByte > progress.offset + TransferPolicy.nearby
            || body.firstCount.map { $0 < (progress.total ?? .max) / 2 } ?? false
    }

    /// Whether the first reader needs less than the whole body.
    var isFirstReaderPartial: Bool {
        guard let total = progress.total, body.window == nil else { return false }
        return body.firstByte > 0 || body.firstCount ?? total < total
    }

    /// Whether enough has been requested to justify fetching the whole body.
    var wantsWhole: Bool {
        guard let asked = demand.asked, let total = progress.total else { return true }
        return !progress.isRelayed && (total <= body.fillLimit || asked >= total / 2)
    }

    // MARK: ranges

    mutating func want(_ wanted: Range<Int64>, _ now: Instant) -> [Effect] {
        // Only the main transfer compares versions, so a reader would get a range next to bytes of another one.
        guard !progress.mayHaveOtherVersion else { return [] }
        guard !isFromPeers, !progress.isRelayed, sources.forPart() != nil, let range = demand.claim(wanted)
        else { return [] }
        let distance = range.lowerBound - progress.offset
        if !demand.isLazy, Double(distance) <= reach(now) { return [] }
        demand.asked = demand.asked.map { $0 + range.upperBound - range.lowerBound }
        // The main transfer is about to resume from here, so a second request for the same bytes gains nothing.
        if demand.isLazy, wantsWhole, distance <= TransferPolicy.nearby { return [] }
        demand.parts.append(ReaderDemand.Part(range: range, position: range.lowerBound))
        return [.fetchRange(range)]
    }

    /// Returns the number of bytes that the main transfer will receive before a separate request could.
    private func reach(_ now: Instant) -> Double {
        let least = Double(TransferPolicy.nearby)
        // The first reader may get here before the plan has recorded that readers were admitted.
        guard let begun = progress.begun, now > begun.at else { return least }
        return max(least, Double(progress.offset - begun.offset) * (policy.nearFront / (now - begun.at)))
    }

    mutating func noteProgress(of range: Range<Int64>, upTo end: Int64) {
        guard let index = demand.parts.firstIndex(where: { $0.range == range }) else { return }
        demand.parts[index].position = end
    }

    /// Stops the ranges that have no reader, or that the main transfer has caught up with. Their rest would otherwise
    /// cross the WAN twice.
    mutating func stopNeedlessRanges() -> [Effect] {
        var effects: [Effect] = []
        let isStreaming = !demand.isLazy && !isFromPeers && !progress.isRelayed
        for (index, part) in demand.parts.enumerated() where !part.isStopping {
            let isOvertaken = isStreaming && progress.offset + TransferPolicy.nearby >= part.position
            guard demand.readers == 0 || isOvertaken else { continue }
            demand.parts[index].isStopping = true
            effects.append(.stopRange(part.range))
        }
        return effects
    }

    /// If the range has failed, the main transfer resumes and fetches it for its readers.
    mutating func rangeEnded(_ range: Range<Int64>, hasFailed: Bool, _ now: Instant) -> [Effect] {
        guard let index = demand.parts.firstIndex(where: { $0.range == range }) else { return [] }
        let part = demand.parts.remove(at: index)
        if hasFailed, demand.isLazy { demand.asked = nil }
        // A reader has come for the rest while the request was being stopped.
        let isStillWanted = part.isWantedAgain && part.position < range.upperBound
        return (isStillWanted ? want(part.position..<range.upperBound, now) : []) + resumeIfDue(now)
    }

    // MARK: parking

    mutating func demandChanged(_ now: Instant) -> [Effect] {
        if case .parked = state {
            // Each new reader of ranges extends the wait.
            return demand.readers > 0 ? park(now) : resumeIfDue(now)
        }
        guard demand.readers == 0 else { return [] }
        return changeReception(now) { _, reception in
            reception.reviewSoon(now)
            return []
        }
    }

    /// Returns whether the body has no readers, and too much is missing to finish it without any.
    func isAbandoned(received: Int64, _ now: Instant) -> Bool {
        !demand.isWanted(now) && !continuesWithoutReaders(received: received)
    }

    /// Returns whether a transfer without readers continues: it is stored, and less than half of the body, or less than
    /// `finishLimit`, is missing.
    package func continuesWithoutReaders(received: Int64) -> Bool {
        if progress.isRelayed { return received == progress.total }
        guard !body.isForNobody, let total = progress.total else { return true }
        let missing = total - received
        return missing < policy.finishLimit || missing < received
    }

    /// Ends or parks a download that has no readers and is far from complete.
    mutating func endOrPark(_ now: Instant) -> [Effect] {
        body.isDigestNamed || progress.isRelayed ? giveUp(.unwanted) : park(now)
    }

    mutating func park(_ now: Instant) -> [Effect] {
        state = .parked(until: now + policy.parkedFor)
        let resumed = resumeIfDue(now)
        return resumed.isEmpty ? [.closeSource, .setParked(!demand.isLazy)] : resumed
    }

    mutating func resumeIfDue(_ now: Instant) -> [Effect] {
        guard case .parked = state else { return [] }
        if progress.isRelayed, demand.readers == 0 { return giveUp(.unwanted) }
        guard demand.isLazy ? wantsWhole : demand.isWanted(now) else { return [] }
        demand.isLazy = false
        sources.relinquish()
        return [.setParked(false)] + choose(now)
    }
}
