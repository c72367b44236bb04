import ChunkStore
import PeerExchange
import Support
import Synchronization

/// A node's stored answer for a name: its content or its "not found" entry.
struct OwnAnswer: Sendable, Equatable {
    var reference: Reference
    let isNotFound: Bool

    var id: AnswerID { isNotFound ? .notFound : AnswerID(reference.digest) }

    /// The stored record, or a stand-in for an answer that has none.
    var record: NameRecord {
        if let record = reference.record, record.observation.answer == id { return record }
        return NameRecord(id, checked: reference.checked.milliseconds, isSecondHand: reference.isFromPeers)
    }

    func statement(at now: ClockReading) -> NameStatement {
        NameStatement(reference, record.observation(at: now), isSecondHand: reference.isFromPeers)
    }
}

extension FetchCoordinator {
    var clockReading: ClockReading { ClockReading(wall: clock.milliseconds()) }

    /// Returns the node's answer for a name. Content takes precedence over a "not found" entry, unless that
    /// entry has replaced it.
    func ownAnswer(for name: ReferenceName) async throws -> OwnAnswer? {
        var missing: OwnAnswer?
        if let entry = NegativeEntryNames.entry(for: name),
            let reference = try await store.peekReference(entry)
        {
            missing = OwnAnswer(reference: reference, isNotFound: true)
        }
        guard let reference = try await store.peekReference(name) else { return missing }
        let found = OwnAnswer(reference: reference, isNotFound: false)
        guard let missing, missing.record.observation.replaced.contains(found.id),
            // An upstream may hide private content from an anonymous request.
            missing.reference.access == .private || reference.access == .public,
            !isAuthoritative(reference), !reference.isImported, !store.tagsInUse.contains(name.text)
        else { return found }
        return missing
    }

    /// Returns whether this node or a neighbor has seen the upstream delete a name, which is then not served during
    /// an outage either.
    package func isWithdrawn(_ reference: Reference) async throws -> Bool {
        guard let own = try await ownAnswer(for: reference.name) else { return true }
        let isExempt =
            isAuthoritative(reference) || reference.isImported
            || store.tagsInUse.contains(reference.name.text)
        // An upstream may hide private content from an anonymous request.
        let isReported = own.record.observation.successor == .notFound && reference.access == .public
        guard own.isNotFound || isReported && !isExempt else { return false }
        return try await !store.isPinned(reference.name)
    }

    /// Returns whether a reference outranks all statements, because it was imported, rolled out or pushed.
    func isAuthoritative(_ reference: Reference) -> Bool {
        reference.origin == .imported || reference.verified == .verified || store.isHosted(reference.digest)
    }

    /// Stores a response of the upstream for a mutable name with its record, and tells the neighbors if it is new.
    /// - Parameters:
    ///   - start: when the request was sent.
    ///   - write: stores the response. A standalone node has no record.
    func recordUpstream<Result: Sendable>(
        _ answer: AnswerID, for name: ReferenceName, since start: ContinuousClock.Instant,
        write: (NameRecord?) async throws -> Result
    ) async rethrows -> Result {
        guard let peers else { return try await write(nil) }
        let now = clockReading
        let took = Int64(((monotonicClock.now - start) / .milliseconds(1)).rounded(.up))
        return try await answerLock(for: name).locked {
            let previous = (try? await ownAnswer(for: name))?.record
            let record = NameRecord(upstreamSaid: answer, at: now, took: took, after: previous)
            if record.isNews(after: previous) {
                Task {
                    await peers.announce(answer, for: name, orNotFound: NegativeEntryNames.entry(for: name))
                }
            }
            return try await write(record)
        }
    }

    /// Points a mutable name at stored content that a client has just pushed through this node.
    package func setPushed(_ reference: Reference) async throws {
        let now = monotonicClock.now
        try await recordUpstream(AnswerID(reference.digest), for: reference.name, since: now) { record in
            var reference = reference
            reference.record = record
            try await store.setReference(reference)
        }
    }

    /// Ends the freshness of a tag whose push or deletion this node has passed on to the registry without storing it.
    /// - Parameter digest: the tag's new target, if it is known.
    package func notePassedPush(of name: ReferenceName, to digest: Digest?) async {
        let now = monotonicClock.now
        passedPushes.withLock { $0.set(now, for: name, until: now + .seconds(3600)) }
        await expire(name, unless: digest)
        if let digest, let peers {
            Task {
                await peers.announce(
                    AnswerID(digest), for: name, orNotFound: NegativeEntryNames.entry(for: name))
            }
        }
    }

    /// Makes the next request revalidate a name, unless it points to `digest`.
    func expire(_ name: ReferenceName, unless digest: Digest?) async {
        await answerLock(for: name).locked {
            do {
                guard let reference = try await store.peekReference(name), reference.digest != digest,
                    try await !store.isPinned(name), !store.isHosted(reference.digest)
                else { return }
                var own = OwnAnswer(reference: reference, isNotFound: false)
                var record = own.record
                record.note(later: digest.map { AnswerID($0) } ?? .notFound)
                own.reference.record = record
                try await store.setReference(own.reference)
            } catch {
                logCacheFailure(name, because: error)
            }
        }
    }

    /// Returns when a push of the name last passed through this node, if that was recently.
    func lastPassedPush(of name: ReferenceName) -> ContinuousClock.Instant? {
        passedPushes.withLock { $0.value(for: name, now: monotonicClock.now) }
    }

    /// Notes that a trusted neighbor's upstream has just given `answer`. If this node has another one, its next
    /// request revalidates it.
    func note(later answer: AnswerID, for name: ReferenceName) async throws {
        try await answerLock(for: name).locked {
            guard var own = try await ownAnswer(for: name), !isAuthoritative(own.reference),
                answer != .notFound || !own.reference.isImported, try await !store.isPinned(name)
            else { return }
            var record = own.record
            record.note(later: answer)
            guard record != own.record else { return }
            own.reference.record = record
            try await store.setReference(own.reference)
        }
    }

    /// Stores small content. A failure is only logged, because the content is served anyway.
    /// - Returns: whether the content was stored.
    func keep(_ content: NamedContent) async -> Bool {
        let references = [content.reference] + content.others
        do {
            guard case .bytes(let bytes) = content.object.body, content.source != .local else {
                // The references are visible when this returns, so the next request does not go to upstream
                // again.
                for reference in references { try await store.setReference(reference) }
                return true
            }
            try await store.keep(
                bytes, expecting: content.reference.digest, references: references, sync: false)
            // Audit only content that is subject to verification. Lists and query results are transient.
            if let proven = references.first(where: { $0.verified != .notApplicable }) {
                audit.record(.stored(proven, digest: proven.digest))
            }
            return true
        } catch {
            logCacheFailure(content.reference.name, because: error)
            if case .bytes(let bytes) = content.object.body, content.source == .upstream {
                unstored.handOver(bytes, as: references)
            }
            return false
        }
    }
}
