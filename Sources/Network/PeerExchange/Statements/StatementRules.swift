/// The rules for which statement about a mutable name a node follows (docs/reference/clusters.md). They have no
/// I/O, and the caller passes in the time.
package enum StatementRules {
    /// One member's statement. A member makes at most one.
    package struct Statement: Hashable, Sendable {
        package var observation: NameObservation
        /// Whether `StatementTrust` trusts the member on its own.
        package var isTrusted: Bool
        package var isNeighbor: Bool
        /// Whether the member has the answer from its peers rather than from its upstream.
        package var isSecondHand: Bool

        package init(_ observation: NameObservation, isTrusted: Bool, isNeighbor: Bool, isSecondHand: Bool) {
            (self.observation, self.isTrusted) = (observation, isTrusted)
            (self.isNeighbor, self.isSecondHand) = (isNeighbor, isSecondHand)
        }

        var suffices: Bool { isTrusted && (isNeighbor || !isSecondHand) }
    }

    /// An answer that one trusted statement or a quorum supports.
    package struct Verdict: Hashable, Sendable {
        package var observation: NameObservation
        /// The positions of the statements that report this answer, those that decided first.
        package var supporters: [Int]
    }

    /// Returns the answer that the node should have from now on, or nil if it keeps its own. The answer may be the
    /// node's own with newer evidence.
    /// - Parameters:
    ///   - own: the node's own answer, whatever its source.
    ///   - wall: the node's wall clock in milliseconds, which may be wrong.
    package static func verdict(_ statements: [Statement], over own: NameObservation?, wall: Int64)
        -> Verdict?
    {
        var candidates = trusted(statements, wall: wall)
        // A neighbor that had an answer can know its successor, even if the successor's observer never saw it.
        for earlier in candidates.map(\.observation) {
            for index in candidates.indices where candidates[index].observation.answer == earlier.successor {
                candidates[index].observation.note(replaces: earlier.answer)
            }
        }
        var best: Verdict?
        if let own {
            candidates.removeAll { own.isNewer(than: $0.observation) }
        } else if !candidates.isEmpty {
            best = candidates.removeFirst()
        }
        // The order is partial, so the newest answer may be known to be newer only than an intermediate one.
        while let current = best?.observation ?? own,
            let next = candidates.firstIndex(where: {
                $0.observation.isNewer(than: current)
                    || best == nil && isDatedLater($0.observation, than: current, wall: wall)
            })
        {
            best = candidates.remove(at: next)
        }
        return best
    }

    /// Returns the import that the node should serve, or nil if there is none or it has been superseded. The answer
    /// may be the node's own.
    ///
    /// An upstream's "not found" says nothing about an import. Between contents the dates decide, as they do on the
    /// node that imports.
    package static func imported(_ statements: [Statement], over own: NameObservation?, wall: Int64)
        -> Verdict?
    {
        let candidates = trusted(statements, wall: wall).filter { $0.observation.answer != .notFound }
        func date(_ observation: NameObservation) -> Int64 {
            let isAhead = observation.checked > wall + NameObservation.clockTolerance
            return isAhead && ClockReading.isPlausible(wall) ? 0 : observation.checked
        }
        let imports = candidates.filter(\.observation.isImported)
        guard let latest = imports.max(by: { date($0.observation) < date($1.observation) }) else {
            return nil
        }
        let isSuperseded = (candidates.map(\.observation) + [own].compactMap(\.self)).contains {
            $0.answer != .notFound && $0.answer != latest.observation.answer
                && date($0) > date(latest.observation)
        }
        return isSuperseded ? nil : latest
    }

    /// Returns the answers that can be trusted, the probably newest first.
    package static func trusted(_ statements: [Statement], wall: Int64) -> [Verdict] {
        let order = ranking(statements.map(\.observation), wall: wall)
        var verdicts: [Verdict] = []
        for position in order {
            var observation = statements[position].observation
            let agreeing = order.filter {
                statements[$0].observation.answer == observation.answer
                    && (statements[$0].suffices || !statements[$0].isSecondHand)
            }
            let witnesses = agreeing.filter { !statements[$0].isSecondHand }
            if !statements[position].suffices {
                // A quorum ranks by its second statement, because the first may be forged.
                guard witnesses.count >= 2, witnesses[1] == position else { continue }
                observation = observation.confirmed(by: statements[witnesses[0]].observation)
            }
            verdicts.append(
                Verdict(observation: observation, supporters: [position] + agreeing.filter { $0 != position })
            )
        }
        return verdicts
    }

    /// An answer that peers gave with nothing but a date can only be compared by dates.
    private static func isDatedLater(_ other: NameObservation, than own: NameObservation, wall: Int64) -> Bool
    {
        own.isDatedOnly && own.checked < other.checked
            && other.checked <= wall + NameObservation.clockTolerance
    }

    /// Returns the positions of the observations, the probably newest first. This is a guess, which depends on
    /// the node's own clock as little as possible, so that all nodes make the same one.
    private static func ranking(_ observations: [NameObservation], wall: Int64) -> [Int] {
        let areEstimated = observations.allSatisfy { $0.estimatedAge != nil }
        let latest = (observations.compactMap(\.clock) + [wall]).filter(ClockReading.isPlausible).max()
        func key(_ position: Int) -> (Int64, Int64, UInt64, Int) {
            let observation = observations[position]
            let isAhead = latest.map { observation.checked > $0 + NameObservation.clockTolerance } ?? false
            let age = areEstimated ? observation.estimatedAge ?? 0 : isAhead ? 1 : 0
            return (age, -observation.checked, observation.answer.rawValue, position)
        }
        return observations.indices.sorted { key($0) < key($1) }
    }
}
