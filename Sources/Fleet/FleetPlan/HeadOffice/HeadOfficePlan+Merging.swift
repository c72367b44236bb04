import FleetModel
import FleetProblems
import Problems

/// Merges the revisions that another head office node has created, or that this node has lost and a site has returned.
/// A change has a conflict if it overrides one that its author did not know.
extension HeadOfficePlan {
    /// Adopts a peer's state, which must be newer than this node's.
    package func merge(_ rollout: Rollout, _ other: PublishedRollout?) -> Change {
        var change = Change(list: rollout, record: other)
        if let current, let other, let next = rollout.renumbered(after: current) {
            change = publish(next, draft: other.draft, author: other.log?.last?.author)
            change.conflict = conflict(of: current, with: next)
        } else {
            change.conflict = loss(adopting: rollout, other)
        }
        return change
    }

    /// Describes this node's last change if the author of `rollout` did not know it.
    private func loss(adopting rollout: Rollout, _ other: PublishedRollout?) -> Problem? {
        guard let last else { return nil }
        if rollout.removed {
            guard let current, current.revision > rollout.revision else { return nil }
            return Problem(.rolloutRevisionLost, subject: name, ["revision": "\(current.revision)"])
        }
        // The log starts anew after a removal.
        guard let log = other?.log, let first = log.first, first.revision <= last.revision else { return nil }
        if last.removed { return Problem(.rolloutRemovalLost, subject: name) }
        guard let current else { return nil }
        guard let known = log.first(where: { $0.revision == current.revision }) else {
            // A log that was rebuilt from a site's list has gaps.
            return other?.edits == -1 ? nil : conflict(of: current, with: rollout)
        }
        // Two nodes give the same ID to revisions that they create within one second, or after a clock was ahead.
        let own = RolloutHistory.Revision(current)
        guard
            (known.id, known.delivery, known.images, known.modules, known.settings)
                == (own.id, own.delivery, own.images, own.modules, own.settings)
        else { return conflict(of: current, with: rollout) }
        guard current.promoted, known.outcome == .withdrawn else { return nil }
        return Problem(.rolloutPromotionLost, subject: name, ["revision": "\(current.revision)"])
    }

    /// Makes a list that this head office has signed and lost the current one again. Returns nil if it is not newer.
    package func recover(_ lost: Rollout) -> Change? {
        guard lost.serial > last?.serial ?? 0 else { return nil }
        if lost.removed { return merge(lost, nil) }
        // Sites do not know the draft, so the revision is neither refreshed nor promoted automatically.
        var draft = RolloutDraft()
        draft.delivery = lost.delivery
        draft.canarySeconds = RolloutDraft.manualPromotion
        if let current, lost.renumbered(after: current) != nil {
            return merge(lost, PublishedRollout(draft: draft))
        }
        var next = record ?? PublishedRollout(draft: draft)
        var log = history ?? RolloutHistory(name: name)
        var newest = current
        for revision in [lost.releasedRevision, lost].compactMap(\.self) where revision.id >= newest?.id ?? 0
        {
            if revision.id != newest?.id {
                next.append(revision, after: newest)
                next.draft = draft
            }
            log.record(revision)
            newest = revision
        }
        next.log = log.revisions
        next.edits = -1
        return merge(lost, next)
    }

    private func conflict(of replaced: Rollout, with winner: Rollout) -> Problem {
        Problem(
            .rolloutRevisionsConflict, subject: name,
            ["replaced": "\(replaced.revision)", "revision": "\(winner.revision)"])
    }
}

extension Rollout {
    /// Returns this revision with new numbers if sites could confuse it with `other`, an earlier one that its author did
    /// not know. Otherwise returns nil.
    fileprivate func renumbered(after other: Rollout) -> Rollout? {
        let isSame =
            (id, revision, content, delivery) == (other.id, other.revision, other.content, other.delivery)
        guard !removed, !isSame, revision <= other.revision || id <= other.serial else { return nil }
        var next = self
        next.revision = max(revision, other.revision) + 1
        next.serial = serial + 1
        next.id = next.serial
        if !promoted, let release = other.releasedRevision, release.id > releasedRevision?.id ?? 0 {
            next.released = Release(release)
        }
        return next
    }
}
