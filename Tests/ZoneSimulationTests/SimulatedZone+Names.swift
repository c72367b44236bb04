import CopyPlacement
import Gossip
import PeerExchange

/// Tags, and the check of the promise.
extension SimulatedZone {
    typealias Answer = SimulatedNode.Answer

    func noteUpstreamAnswer(_ image: UInt64, for tag: Int, at node: SimulatedNode) {
        let (answer, previous) = (AnswerID(rawValue: image), node.answers[tag]?.record)
        let record = NameRecord(upstreamSaid: answer, at: node.clock(at: time), took: 20, after: previous)
        node.answers[tag] = Answer(
            record: record, isSecondHand: false, observed: time, dateError: node.clockError,
            isMistimed: node.clockError != 0)
        pulled[tag] = image
        node.fresh.append(.tag(tag))
        guard record.isNews(after: previous) else { return }
        for neighbor in neighbors(of: node) { neighbor.answers[tag]?.record.note(later: answer) }
    }

    func resolveOffline(_ tag: Int, at node: SimulatedNode) throws(Violation) -> UInt64? {
        if let answer = try newer(tag, at: node, from: neighbors(of: node)) {
            take(answer, for: tag, at: node)
        }
        return node.answers[tag]?.image
    }

    /// Offers a tag to the neighbors that have another value, and to as many others as it lacks copies.
    func place(tag: Int, from node: SimulatedNode) throws(Violation) {
        guard let image = node.answers[tag]?.image else { return }
        let neighbors = neighbors(of: node)
        let outdated = neighbors.filter { $0.answers[tag].map { $0.image != image } ?? false }
        for target in outdated { try adopt(tag, at: target, from: node) }
        let holders = neighbors.count { $0.answers[tag]?.image == image }
        let targets = neighbors.filter { $0.answers[tag] == nil }
            .sorted { $0.profile.outranks($1.profile, for: image) }
        for target in targets.prefix(rule.missingCopies(besideHolders: holders)) {
            try adopt(tag, at: target, from: node)
        }
    }

    private func adopt(_ tag: Int, at target: SimulatedNode, from node: SimulatedNode) throws(Violation) {
        guard let answer = try newer(tag, at: target, from: [node], isCopy: true) else { return }
        take(answer, for: tag, at: target)
        // The new value changes the node's inventory.
        for neighbor in neighbors(of: target) { neighbor.scans.noteChange(now: now) }
    }

    /// An answer that a fast clock has dated looks like a later rollback once that clock is right again
    /// (`NameOrderTests.correctedClockLooksLikeRollback`). Nothing shows that afterward, so it is recorded here.
    private func take(_ answer: Answer, for tag: Int, at node: SimulatedNode) {
        if let own = node.answers[tag], isMisdated(answer, beyond: own, at: node) {
            unordered.insert(own.image)
        }
        node.answers[tag] = answer
    }

    /// Whether the older answer has a later date than the newer one really has, and that date does not lie in the
    /// future by the true time, or by the clocks that have measured the newer answer's age.
    private func isMisdated(_ older: Answer, beyond newer: Answer, at node: SimulatedNode) -> Bool {
        let date = older.observed + older.dateError
        let age = newer.record.observation(at: node.clock(at: time)).estimatedAge ?? 0
        let latest = max(time, newer.observed + newer.dateError + age)
        return older.observed < newer.observed && newer.observed < date && date <= latest
    }

    private func observation(_ tag: Int, at node: SimulatedNode) -> NameObservation? {
        node.answers[tag]?.record.observation(at: node.clock(at: time))
    }

    /// Returns the answer that a node takes from its neighbors, or nil if it keeps its own.
    private func newer(_ tag: Int, at node: SimulatedNode, from others: [SimulatedNode], isCopy: Bool = false)
        throws(Violation) -> Answer?
    {
        let own = node.answers[tag]
        if own != nil, defect == .ownAnswerWins { return nil }
        let isTrusted = StatementTrust.trusts(
            .trustedInZone, isNeighbor: true, neighborCount: nodes.count - 1)
        var (sources, statements): ([Answer], [StatementRules.Statement]) = ([], [])
        for other in others {
            guard var answer = other.answers[tag], let observation = observation(tag, at: other),
                isCopy || !answer.isSecondHand || defect != .copiedNamesAreNotStated
            else { continue }
            answer.isMistimed = answer.isMistimed || other.clockError != 0 || node.clockError != 0
            sources.append(answer)
            statements.append(
                .init(observation, isTrusted: isTrusted, isNeighbor: true, isSecondHand: answer.isSecondHand))
        }
        guard let (chosen, position) = decide(statements, over: observation(tag, at: node), at: node) else {
            return nil
        }
        var answer = sources[position]
        answer.record = NameRecord(chosen, at: node.clock(at: time))
        answer.isSecondHand = true
        guard let own else { return answer }
        answer.record.note(replaces: AnswerID(rawValue: own.image))
        if answer.image == own.image {
            (answer.isSecondHand, answer.observed) = (own.isSecondHand, max(own.observed, answer.observed))
        } else if answer.observed < own.observed, !wasRolledBack(tag),
            !isMisdated(answer, beyond: own, at: node)
        {
            // An earlier misdated answer has left its false order in the history.
            if unordered.contains(own.image), chosen.replaced.contains(AnswerID(rawValue: own.image)) {
                return answer
            }
            details = """
                at \(time), a node whose clock is off by \(node.clockError) gave up an answer of \(own.observed) \
                (off by \(own.dateError)) for one of \(answer.observed) (off by \(answer.dateError))
                """
            throw .tagMovedBackward
        }
        return answer
    }

    private func decide(
        _ statements: [StatementRules.Statement], over own: NameObservation?, at node: SimulatedNode
    ) -> (NameObservation, position: Int)? {
        guard defect == .wallClocksDecide else {
            return StatementRules.verdict(statements, over: own, wall: node.clock(at: time).wall).map {
                ($0.observation, $0.supporters[0])
            }
        }
        return statements.enumerated().filter { $1.observation.checked > own?.checked ?? -1 }
            .max { $0.element.observation.checked < $1.element.observation.checked }
            .map { ($1.observation, $0) }
    }

    // MARK: the promise

    /// Checks that in an outage, and without any one node, all others serve the last pulled image of each tag.
    func checkPromise() throws(Violation) {
        try checkCopies()
        for (tag, image) in pulled.sorted(by: <) {
            // Only the loss of a holder can matter, and the nodes without an answer all behave alike.
            let informed = nodes.filter { $0.answers[tag] != nil }
            let knowing = informed.count { $0.answers[tag]?.image == image }
            if knowing == 1, isOrderUnknown(of: tag, among: nodes) { unordered.insert(image) }
            // Such a tag is lost together with its node.
            if knowing == 0, unordered.contains(image) { continue }
            for lost in informed.shuffled(using: &random).prefix(3) {
                let survivors = nodes.filter { $0 !== lost }
                for node in survivors.shuffled(using: &random).prefix(4) {
                    try checkVersion(of: tag, is: image, at: node, beside: survivors.filter { $0 !== node })
                }
            }
        }
    }

    /// Checks that the images of the last day have two copies, unless only content in use could make room for them.
    func checkCopies() throws(Violation) {
        for image in lastPulls.keys where wasPulled(image, within: Self.day) && !givenUp.contains(image) {
            counts.imagesChecked += 1
            let others = nodes.filter { !$0.images.contains(image) }
            guard nodes.count - others.count < 2 else { continue }
            guard isCrowded else { throw missing(image, "lacks a copy") }
            // The loss of a machine takes content with it that had no room for a second copy.
            if others.count == nodes.count { continue }
            for node in others {
                let inUse = node.images.filter { wasPulled($0, within: 2 * Self.day) }.map(size(of:))
                guard inUse.reduce(size(of: image), +) > node.lowWatermark else {
                    throw missing(image, "lacks a copy")
                }
            }
        }
    }

    private func checkVersion(
        of tag: Int, is image: UInt64, at node: SimulatedNode, beside others: [SimulatedNode]
    ) throws(Violation) {
        counts.pullsChecked += 1
        let served = try newer(tag, at: node, from: others) ?? node.answers[tag]
        guard served?.image != image else { return }
        // The lost node may have had the only evidence, or its answer may never have been copied for lack of any.
        let isExcused = [nodes, others + [node]].contains { isOrderUnknown(of: tag, among: $0) }
        guard served != nil, isExcused else {
            let answers = nodes.map { other in
                let role = other === node ? "serving" : others.contains { $0 === other } ? "other" : "lost"
                return "\n\(role): \(observation(tag, at: other).map { "\($0)" } ?? "no answer")"
            }
            let history = wasRolledBack(tag) ? "was rolled back" : "only moved forward"
            details = "tag \(tag) \(history), and is not served as image \(image)\(answers.joined())"
            throw .wrongVersion
        }
        counts.unknownOrders += 1
    }

    /// Whether reboots have erased the evidence that would order the answers for a tag. The check does not ask
    /// the rule under test: right clocks must suffice, and so must two exact ages, or a history that no clock
    /// contradicts.
    private func isOrderUnknown(of tag: Int, among nodes: [SimulatedNode]) -> Bool {
        guard
            nodes.contains(where: { node in
                node.answers[tag].map { $0.isMistimed || node.clockError != 0 } ?? false
            })
        else { return false }
        let observations = nodes.compactMap { observation(tag, at: $0) }
        if wasRolledBack(tag) { return !observations.allSatisfy { $0.maximumAge != nil } }
        let current = observations.filter { $0.answer.rawValue == pulled[tag] }
        return observations.contains { old in
            !current.contains { new in
                let isYounger = new.estimatedAge ?? 0 < old.estimatedAge ?? .max
                let isAfter = new.replaced.contains(old.answer) && isYounger && old.checked < new.checked
                return old.answer == new.answer || isAfter || new.maximumAge != nil && old.maximumAge != nil
            } && !current.isEmpty
        }
    }
}
