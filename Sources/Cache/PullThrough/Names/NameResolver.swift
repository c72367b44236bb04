import ChunkStore
import Logging
import PeerExchange
import Support
import Upstream

/// Executes `StatementRules` for one name against the store and the peers (docs/reference/clusters.md).
struct NameResolver: Sendable {
    enum Resolution: Sendable {
        case found(NamedContent, isStored: Bool)
        case notFound(UpstreamErrorResponse, isStored: Bool)
        /// The node's own answer stands, if it has one.
        case unchanged(because: NameAdoption)
        /// The node has no answer, and may not use those of these peers.
        case untrusted(UntrustedHolders)
    }

    let subject: any StatedName
    let coordinator: FetchCoordinator
    let peers: any PeerClient
    private let limit: Int
    private let source: PeerName?

    /// Returns nil if statements are not used for the name.
    /// - Parameter source: the only peer to ask, for a copy that no client is waiting for.
    init?(_ subject: any StatedName, in coordinator: FetchCoordinator, copyingFrom source: PeerName? = nil) {
        self.source = source
        guard let peers = coordinator.peers, let limit = subject.statedLimit else { return nil }
        (self.subject, self.coordinator, self.peers, self.limit) = (subject, coordinator, peers, Int(limit))
    }

    private var name: ReferenceName { subject.name }
    private var isCopy: Bool { source != nil }
    private var missing: ReferenceName? { subject.keepsRefusals ? NegativeEntryNames.entry(for: name) : nil }

    /// Replaces the node's answer by the newest trusted one.
    /// - Parameter onlyPublic: whether to ignore private answers, and to keep the node's own if it is private.
    func resolve(onlyPublic: Bool = false) async -> Resolution {
        let stored: OwnAnswer?
        do {
            stored = try await coordinator.ownAnswer(for: name)
            if try await isFixed(stored) { return .unchanged(because: .ownIsNewer) }
        } catch {
            return .unchanged(because: .failed("cannot read \(name): \(error)"))
        }
        let survey = source.map(PeerSurvey.only) ?? (stored == nil ? .thorough : .quick)
        var stated = await peers.answers(about: name, orNotFound: missing, survey)
        if onlyPublic {
            if stored?.reference.access == .private { return .unchanged(because: .ownIsNewer) }
            stated.removeAll { $0.statement.reference.access == .private }
        }
        if let imported = await takeImport(among: stated, over: stored, outranking: stored) {
            return imported
        }
        let (own, answers) = relevant(stored, stated)
        var (rest, reason) = (answers, NameAdoption?.none)
        var incomplete: (verdict: PeerVerdict, file: PeerFile)?
        while let verdict = PeerVerdict(rest, over: own?.record, at: coordinator.clockReading) {
            if let own, own.id == verdict.answer {
                await refresh(own, with: verdict)
                return .unchanged(because: .alreadySame)
            }
            rest.removeAll { $0.statement.observation.answer == verdict.answer }
            guard let file = await body(of: verdict) else {
                reason = .failed("\(verdict.statement.origin) did not send the content of \(name)")
                continue
            }
            let current = own.flatMap { $0.isNotFound ? nil : $0.reference.digest }
            if verdict.answer != .notFound,
                await !subject.isUsable(verdict.digest, statedBy: file.peer, insteadOf: current)
            {
                reason = .incomplete
                if current == nil, incomplete == nil { incomplete = (verdict, file) }
                continue
            }
            if let taken = await take(verdict, file, over: stored) { return taken }
            reason = .failed("the answer of \(verdict.statement.origin) for \(name) cannot be used")
        }
        // A client may have the rest already, so an incomplete answer is better than none.
        if let incomplete, let taken = await take(incomplete.verdict, incomplete.file, over: stored) {
            return taken
        }
        if let reason { return .unchanged(because: reason) }
        if own == nil, let holders = UntrustedHolders(answers.filter { !$0.statement.isNotFound }) {
            return .untrusted(holders)
        }
        return .unchanged(because: explain(own, answers))
    }

    /// Replaces the node's answer by a trusted peer's import, for a name that the upstream lacks or withholds.
    /// Returns nil if there is no such import.
    /// - Parameter keepsPrivate: whether a private answer of the upstream stays, because a request without access says
    ///   nothing about it.
    func resolveImport(keepsPrivate: Bool) async -> Resolution? {
        let stored: OwnAnswer?
        do {
            stored = try await coordinator.ownAnswer(for: name)
            if try await isFixed(stored) { return nil }
        } catch {
            coordinator.logCacheFailure(name, because: error)
            return nil
        }
        if keepsPrivate, let stored, !stored.isNotFound, stored.reference.access == .private,
            !stored.reference.isImported
        {
            return nil
        }
        // What the upstream answered earlier no longer counts.
        let imports = await peers.answers(about: name, orNotFound: nil, .trusted).filter(
            \.statement.observation.isImported)
        return await takeImport(
            among: imports, over: stored, outranking: stored?.reference.isImported == true ? stored : nil)
    }

    /// - Parameter rival: the node's answer, unless any import outranks it.
    private func takeImport(among answers: [PeerAnswer], over own: OwnAnswer?, outranking rival: OwnAnswer?)
        async -> Resolution?
    {
        guard subject.isImportable,
            let verdict = PeerVerdict(importAmong: answers, over: rival?.record, at: coordinator.clockReading)
        else { return nil }
        if let own, own.id == verdict.answer {
            // A copy keeps its place unless it lacks the mark of an import, or the import has been made public.
            let isMadePublic =
                own.reference.access == .private && verdict.statement.reference.access == .public
            let isCurrent =
                own.reference.isImported ? !isMadePublic : rival != nil && !own.reference.isFromPeers
            if isCurrent { return .unchanged(because: .alreadySame) }
        }
        let current = own.flatMap { $0.isNotFound ? nil : $0.reference.digest }
        guard let file = await body(of: verdict) else { return nil }
        if let current, rival != nil, current != verdict.digest,
            await !subject.isUsable(verdict.digest, statedBy: file.peer, insteadOf: current)
        {
            return nil
        }
        return await take(verdict, file, over: own)
    }

    /// Returns the newest trusted content that is usable, without storing it.
    func usableContent(otherThan own: Digest) async -> NamedContent? {
        var rest = await peers.answers(about: name, orNotFound: nil, .quick).filter {
            !$0.statement.isNotFound && $0.statement.reference.digest != own
        }
        while let verdict = PeerVerdict(rest, over: nil, at: coordinator.clockReading) {
            rest.removeAll { $0.statement.observation.answer == verdict.answer }
            guard let file = await body(of: verdict),
                await subject.isUsable(verdict.digest, statedBy: file.peer, insteadOf: nil)
            else { continue }
            return await subject.content(of: verdict.statement.reference, file)
        }
        return nil
    }

    private func isFixed(_ own: OwnAnswer?) async throws -> Bool {
        let content = own.flatMap { $0.isNotFound ? nil : $0.reference }
        if let content, !subject.isMutable || coordinator.isAuthoritative(content) { return true }
        return try await subject.isFixed(at: content?.digest)
    }

    /// Drops the "not found" answers that say nothing about the content that somebody has.
    private func relevant(_ own: OwnAnswer?, _ answers: [PeerAnswer]) -> (OwnAnswer?, [PeerAnswer]) {
        let now = coordinator.clockReading
        let content = answers.filter { !$0.statement.isNotFound }
        let trusted = StatementRules.trusted(content.map { $0.forRules(at: now) }, wall: now.wall)
        let known =
            trusted.map { content[$0.supporters[0]].statement.reference }
            + [own].compactMap { $0?.isNotFound == false ? $0?.reference : nil }
        let isPrivate = subject.isPrivate || known.contains { $0.access == .private }
        let isKept = own?.reference.isImported == true || coordinator.store.tagsInUse.contains(name.text)
        let survives = !known.isEmpty && (!subject.isMutable || isKept)
        // A public response comes from an upstream or an identity that does not know the private content.
        func counts(_ notFound: Reference) -> Bool {
            !survives && (notFound.access == .private || !isPrivate)
        }
        let own = own.flatMap { !$0.isNotFound || counts($0.reference) ? $0 : nil }
        // If only untrusted peers have the content, the client must be told that instead.
        let isDisputed = known.isEmpty && !content.isEmpty
        return (
            own,
            answers.filter {
                !$0.statement.isNotFound || missing != nil && !isDisputed && counts($0.statement.reference)
            }
        )
    }

    /// Returns why the only peer that was asked did not change the node's answer.
    private func explain(_ own: OwnAnswer?, _ answers: [PeerAnswer]) -> NameAdoption {
        guard let answer = answers.first else { return .failed("the peer has no answer for \(name)") }
        if own?.id == answer.statement.observation.answer { return .alreadySame }
        let now = coordinator.clockReading
        guard let own, answer.remedy == nil else { return .notTrusted }
        return own.record.observation(at: now).isNewer(than: answer.record.observation(at: now))
            ? .ownIsNewer : .orderUnknown
    }

    /// Fetches the bytes of an answer from the peers that stated it.
    private func body(of verdict: PeerVerdict) async -> PeerFile? {
        let isNotFound = verdict.answer == .notFound
        for supporter in verdict.supporters.prefix(3) {
            // The bodies of "not found" responses may differ.
            let digest = isNotFound ? supporter.statement.reference.digest : verdict.digest
            let ask = ContentRequest(.blob(digest), under: isNotFound ? missing : subject.link(to: digest))
            let limit = isNotFound ? PersistentNegativeCache.entryLimit : limit
            guard let file = await peers.whole(ask, limit: limit, at: supporter.peer) else { continue }
            if Digest(digest.algorithm, of: file.bytes) == digest { return file }
            peers.reject(ask, at: file.peer)
            await peers.sentBadData(file.peer, what: "digest mismatch for \(ask)")
        }
        return nil
    }

    /// Stores an answer. Returns nil if it is invalid, or if the client may not read it.
    private func take(_ verdict: PeerVerdict, _ file: PeerFile, over own: OwnAnswer?) async -> Resolution? {
        let stated = verdict.statement.reference
        var record = verdict.record
        if let own { record.note(replaces: own.id) }
        func described(_ reference: Reference) -> Reference {
            var reference = reference
            (reference.learned, reference.checked) = (stated.learned, stated.checked)
            reference.origin = verdict.statement.origin
            if subject.isMutable { reference.record = record }
            return reference
        }
        let refusals = PersistentNegativeCache(coordinator: coordinator, logger: coordinator.logger)
        if verdict.answer == .notFound {
            var entry = described(stated)
            guard let missing, let refusal = PersistentNegativeCache.refusal(file.bytes, entry),
                refusal.isNotFound
            else { return nil }
            (entry.name, entry.digest, entry.size) = (
                missing, Digest(of: file.bytes), Int64(file.bytes.count)
            )
            let isStored = await replace(own) {
                // The content stays, in case the upstream has it again, but must not pass for fresh.
                if var content = own, !content.isNotFound {
                    var outdated = content.record
                    outdated.note(later: .notFound)
                    content.reference.record = outdated
                    guard await set(content.reference) else { return false }
                }
                return await coordinator.keep(NamedContent(file.bytes, as: entry, from: .peer))
            }
            return .notFound(refusal, isStored: isStored)
        }
        // A module with another visibility comes from another upstream.
        if name.text.hasPrefix("go/"), let own, !own.isNotFound, own.reference.access != stated.access {
            return nil
        }
        guard var content = await subject.content(of: stated, file) else { return nil }
        content.reference = described(content.reference)
        let isStored = await replace(own) { [content] in
            guard await coordinator.keep(content) else { return false }
            await refusals.forget(name)
            return true
        }
        coordinator.logger.log(
            level: isCopy ? .debug : .notice,
            "resolved \(name) to \(verdict.digest) according to \(verdict.statement.origin)")
        return .found(content, isStored: isStored)
    }

    /// Keeps the evidence that the node's answer was still current at a later time, so that an answer from in
    /// between cannot replace it once that peer is gone.
    private func refresh(_ own: OwnAnswer, with verdict: PeerVerdict) async {
        guard subject.isMutable else { return }
        var (reference, record) = (own.reference, verdict.record)
        let known = own.record.observation
        if let successor = known.successor, !record.observation.replaced.contains(successor) {
            record.note(later: successor)
        }
        for answer in known.replaced { record.note(replaces: answer) }
        reference.record = record
        _ = await replace(own) { [reference] in await set(reference) }
    }

    /// Runs `write` unless the node's answer has changed while the peers were asked.
    private func replace(_ own: OwnAnswer?, by write: () async -> Bool) async -> Bool {
        await coordinator.answerLock(for: name).locked {
            do { guard try await coordinator.ownAnswer(for: name) == own else { return false } } catch {
                coordinator.logCacheFailure(name, because: error)
                return false
            }
            return await write()
        }
    }

    private func set(_ reference: Reference) async -> Bool {
        do { try await coordinator.store.setReference(reference) } catch {
            coordinator.logCacheFailure(name, because: error)
            return false
        }
        return true
    }
}

extension FetchCoordinator {
    /// Returns other content that a trusted peer has under a name, for a node whose own content cannot be used.
    package func usableContent(of subject: any StatedName, otherThan own: Digest) async -> NamedContent? {
        await NameResolver(subject, in: self)?.usableContent(otherThan: own)
    }
}
