import FleetModel
import Problems
import Support

/// Decides the revisions of one rollout at a head office node. It does no I/O and reads no clock.
package struct HeadOfficePlan: Sendable {
    /// What the driver signs and saves.
    package struct Change: Sendable {
        /// Nil if only the record changes.
        package var list: Rollout?
        package var record: PublishedRollout?
        /// Whether the record must be saved first, because it holds content that the list names.
        package var isRecordFirst = true
        /// For the operator.
        package var notes: [String] = []
        /// The images that keep an earlier digest, because their registries no longer have their tags.
        package var deletedTags: [String] = []
        /// The change of this node that a merge overrides.
        package var conflict: Problem?
    }

    /// How far a reported serial may be ahead of the clock, in seconds, and a reported revision ahead of this node's.
    /// A site must not be able to use up the numbers.
    private static let serialLead: Int64 = 366 * 86400
    private static let revisionLead = 10_000
    private static let withdrawnLimit = 100

    let name: String
    /// The newest list of any signer. It may be a removal.
    let last: Rollout?
    /// The newest list, if this node has signed it and it is no removal.
    package let current: Rollout?
    let record: PublishedRollout?
    private let isReported: Bool
    private let others: [Rollout]
    /// Seconds since 1970.
    private let now: Int64
    /// The newest list that a site reports, if it is newer than `last`. This node has then been restored or reverted.
    package let lostList: NodeReport.Entry?

    /// - Parameters:
    ///   - reported: what the nodes whose reports count say about the rollout.
    ///   - others: the newest lists of the other rollouts.
    package init(
        _ name: String, last: Rollout?, isOwn: Bool, record: PublishedRollout?, reported: [NodeReport.Entry],
        others: [Rollout] = [], now: Int64
    ) {
        self.name = name
        self.last = last
        self.record = record
        self.others = others
        self.now = now
        current = isOwn && last?.removed == false ? last : nil
        isReported = !reported.isEmpty
        let limit = UInt64(clamping: now + Self.serialLead)
        lostList = reported.filter { $0.serial > last?.serial ?? 0 && $0.serial < limit }
            .max { $0.serial < $1.serial }
    }

    package var history: RolloutHistory? {
        last.flatMap { $0.removed ? nil : RolloutHistory(of: $0, record) }
    }

    /// A candidate that release 0.3.0 has signed does not name the released revision, but the record has it.
    package var released: Rollout? {
        guard let current else { return nil }
        return current.releasedRevision
            ?? record?.restorable(before: current).last { record?.withdrawn.contains($0.revision) == false }
    }

    package func existing() throws(CommandFailure) -> Rollout {
        if let current { return current }
        throw CommandFailure(
            .usage, "this node has created no rollout named \(name); see edgenode rollout list")
    }

    /// - Parameter expected: the revision that must be the newest; 0 if the rollout must not exist.
    package func require(revision expected: Int?) throws(CommandFailure) {
        guard let expected else { return }
        let newest = history?.revisions.last
        guard expected != newest?.revision ?? 0 else { return }
        let state = newest.map { "is at revision \($0.revision)" + ($0.author.map { " (by \($0))" } ?? "") }
        throw CommandFailure(
            .incomplete,
            "nothing was changed: \(name) \(state ?? "does not exist"), but --if-revision is \(expected); see edgenode rollout "
                + (newest == nil ? "list" : "history \(name)"))
    }

    /// Returns the revision after `last`, numbered so that the sites with a lost list accept it, and so that it is newer
    /// than the rollouts with which it may share a tag.
    private func revision(of content: Rollout.Content, _ delivery: Rollout.Delivery) -> Rollout {
        var next = Rollout(name, after: last, content, delivery, now: now)
        let tags = Set(content.images.compactMap(\.tag))
        let rivals = others.filter { $0.content.images.contains { $0.tag.map(tags.contains) == true } }
        next.serial = max(next.serial, rivals.map { $0.id + 1 }.max() ?? 0)
        next.id = next.serial
        guard let lostList else { return next }
        next.serial = max(next.serial, lostList.serial + 1)
        next.id = next.serial
        if let active = lostList.progress.activeRevision, active < next.revision + Self.revisionLead {
            next.revision = max(next.revision, active + 1)
        }
        return next
    }

    /// Makes `rollout` the newest revision.
    func publish(_ rollout: Rollout, draft: RolloutDraft, author: String?) -> Change {
        var log = history ?? RolloutHistory(name: name)
        log.record(rollout, author: author)
        var rollout = rollout
        // A log that was rebuilt from a site's list lacks the revisions that this list names as withdrawn.
        let abandoned =
            log.revisions.filter(\.outcome.isAbandoned).map(\.revision) + (current?.withdrawn ?? [])
        let withdrawn = Array(Set(abandoned).sorted().suffix(Self.withdrawnLimit))
        rollout.withdrawn = withdrawn.isEmpty ? nil : withdrawn
        // A site that was offline has yet to hear of the retry.
        rollout.retry = rollout.retry ?? current?.retry
        var next = record ?? PublishedRollout(draft: draft)
        next.append(rollout, after: current)
        next.draft = draft
        next.log = log.revisions
        next.edits = nil
        return Change(list: rollout, record: next)
    }

    /// Creates a revision, unless the current one has this content and delivery.
    package func create(_ draft: RolloutDraft, resolvedTo content: Rollout.Content, author: String?)
        throws(CommandFailure) -> Change
    {
        var next = revision(of: content, draft.delivery)
        if let defect = next.defect { throw CommandFailure(.usage, defect) }
        if lostList == nil, let current, current.content == content, current.delivery == draft.delivery {
            var edited = record ?? PublishedRollout(draft: draft, history: [current])
            if edited.draft != draft { edited.edits = min(max(0, edited.edits ?? 0), .max - 1) + 1 }
            edited.draft = draft
            return Change(record: edited)
        }
        if !next.promoted { next.released = released.map(Rollout.Release.init) }
        var change = publish(next, draft: draft, author: author)
        if lostList != nil {
            change.notes.append(
                "this replaces a newer revision that sites have and this node has lost, so their tags may move back"
            )
        }
        return change
    }

    /// Creates a revision with the content of an earlier one. It has no window and no canaries. If the newest revision
    /// is a rollback already, only another `requested` revision changes anything.
    package func rollBack(to requested: Int?, author: String?) throws(CommandFailure) -> Change {
        let current = try existing()
        let wanted = requested ?? current.restores
        if wanted != nil, wanted == current.restores, lostList == nil {
            let note = "to go further back, choose a --revision from edgenode rollout history \(name)"
            return Change(record: record, notes: requested == nil ? [note] : [])
        }
        let earlier = record?.restorable(before: current) ?? []
        let found = earlier.last { old in
            wanted.map { $0 == old.revision }
                ?? (record?.withdrawn.contains(old.revision) == false && old.content != current.content)
        }
        guard let found, var draft = record?.draft else {
            let known = earlier.map { "\($0.revision)" }.joined(separator: ", ")
            throw CommandFailure(
                .usage,
                "\(name) has no \(wanted.map { "earlier revision \($0)" } ?? "earlier revision that all sites were given")"
                    + (known.isEmpty ? "" : "; choose one with --revision: \(known)"))
        }
        var delivery = current.delivery
        delivery.window = nil
        delivery.canaries = []
        var next = revision(of: found.content, delivery)
        next.restores = found.revision
        let wasRefreshed = draft.refreshSeconds.take() != nil
        var change = publish(next, draft: draft, author: author)
        if wasRefreshed {
            change.notes.append("the scheduled refresh is off until you create the rollout again")
        }
        if found.content.images != current.content.images {
            change.notes.append(
                "only the sites' tags move back; the head office's own tags stay until you push them again")
        }
        if !Set(current.content.files).isSubset(of: found.content.files) {
            change.notes.append("newer module versions stay available, also as @latest")
        }
        return change
    }

    /// Lets all targets proceed. Returns nil if they may already.
    /// - Parameter id: the revision to promote, if it must be a certain one.
    package func promote(id: UInt64?, author: String?) throws(CommandFailure) -> Change? {
        var rollout = try existing()
        guard !rollout.promoted, rollout.id == id ?? rollout.id else { return nil }
        rollout.promoted = true
        rollout.serial += 1
        rollout.released = nil
        var log = RolloutHistory(of: rollout, record).revisions
        log[log.count - 1].promotedBy = author
        var next = record
        next?.log = log
        return Change(list: rollout, record: next, isRecordFirst: false)
    }

    /// Signs the current revision again, so that the programs that have failed start once more.
    package func retry() throws(CommandFailure) -> Change {
        var rollout = try existing()
        rollout.serial += 1
        rollout.retry = rollout.serial
        return Change(list: rollout, record: record, isRecordFirst: false)
    }

    /// A rollout that a site has can be removed even if this node has lost it.
    package func remove() throws(CommandFailure) -> Change {
        let number = isReported && last == nil ? 1 : try existing().revision
        var removal = revision(of: Rollout.Content(), Rollout.Delivery())
        removal.removed = true
        removal.revision = number
        return Change(list: removal, isRecordFirst: false)
    }
}
