import FleetModel
import Support

/// The revisions of a rollout that a node has activated, and still holds.
///
/// A revision is *good* if the head office has released it, nobody has withdrawn it or rolled it back, and its program
/// has not been started at the site without succeeding. The newest good one stays held, whatever follows it.
package struct InstalledRollout: Codable, Sendable, Equatable {
    package private(set) var active: Rollout
    /// The last revision with other content, good or not.
    package private(set) var previous: Rollout?
    /// The good revisions that are held besides `previous`. Nil if there are none.
    private var goodReleases: [Rollout]?
    /// How the programs of the held revisions have fared. Nil if none was started.
    private var runs: RunResults?
    /// The numbers of the held revisions that a rollback at the site has left. Nil if there are none.
    private var abandoned: [Int]?
    /// The content that an operator has rolled back at the site.
    package private(set) var rejected: Rollout.Content?
    /// The settings of a revision that the active settings would keep from being fetched. They apply instead.
    var earlySettings: String?
    /// The images that were active before, the latest first, so that a pod of an old revision can still start.
    /// Nil if there are none.
    private var formerImages: [Rollout.Image]?
    /// When an operator last began or ended a rollback at the site. Nil once a newer revision is active.
    var lastRollback: SiteRelease.Order?
    /// Nil until the node has learned of a rollback at the site.
    var rollbacks: RollbackLog?
    /// True if the node has installed the active content as a new machine, regardless of the window.
    var isFirstInstall: Bool?
    /// True if the newest list does not target the site.
    private var isUntargeted: Bool?

    private init(first revision: Rollout) { active = revision }

    /// - Parameter revision: its `withdrawn` tells which of the earlier revisions are good.
    init(activating revision: Rollout, isNewest: Bool, after last: InstalledRollout?) {
        self = last ?? InstalledRollout(first: revision)
        isUntargeted = nil
        replaceActive(with: revision, in: revision)
        if isNewest, rejected != revision.content { rejected = nil }
        if let order = lastRollback, order.newest < revision.id { lastRollback = nil }
    }

    /// Follows another node's rollback. The node may not have the content of `target` yet.
    init(returningTo target: Rollout, rejecting content: Rollout.Content, after last: InstalledRollout?) {
        self = last ?? InstalledRollout(first: target)
        isUntargeted = nil
        rejected = content
        returnTo(target, in: active.id > target.id ? active : target)
    }

    /// The revisions that the node holds, the most recently active one first.
    package var revisions: [Rollout] {
        let releases = goodReleases ?? []
        let withActiveContent = releases.filter { $0.content == active.content }
        let withOtherContent = releases.filter { $0.content != active.content }
        return [active] + withActiveContent + [previous].compactMap(\.self) + withOtherContent
    }

    package var contents: [Rollout.Content] { revisions.map(\.content) }

    /// A rollout that no longer targets the site is served only until another one needs its tags or its space.
    package var isTargeted: Bool { isUntargeted != true }

    /// The place of the active revision among the decisions of the site's nodes.
    var order: SiteRelease.Order { lastRollback ?? SiteRelease.Order(newest: active.id) }

    /// The active revision's rank among the rollouts that share a tag.
    package var tagPrecedence: TagPrecedence {
        let isRollbackOfOlderRelease = rejected != nil && rollbacks == nil
        return TagPrecedence(of: active, siteRollback: isRollbackOfOlderRelease ? order : siteRollback)
    }

    /// The distributed settings that are in effect.
    package var settings: String? { isTargeted ? earlySettings ?? active.content.settings : nil }

    /// The images that are or were active, the latest first. It may have duplicates.
    var imagesByRecency: [Rollout.Image] {
        active.content.images + (formerImages ?? []) + contents.dropFirst().flatMap(\.images)
    }

    // MARK: good revisions

    /// - Parameter list: the newest signed revision.
    package func isGood(_ revision: Rollout, in list: Rollout) -> Bool {
        let wasLeft = abandoned?.contains(revision.revision) == true || revision.content == rejected
        let run = runs?[revision.revision] ?? .succeeded
        return list.hasReleased(revision) && !wasLeft && run == .succeeded
    }

    /// Returns the newest good revision with other content than the active one. A rollback at the site returns to it.
    package func rollbackTarget(in list: Rollout) -> Rollout? {
        revisions.first { $0.content != active.content && isGood($0, in: list) }
    }

    /// Returns the revisions that may be given up for space, the least valuable one first. The last good release is never
    /// among them.
    func spareRevisions(in list: Rollout) -> [Rollout] {
        let target = rollbackTarget(in: list)
        let others = revisions.filter { $0.content != active.content && $0.content != target?.content }
        let isActiveGood = revisions.contains { $0.content == active.content && isGood($0, in: list) }
        guard let target, isActiveGood else { return others }
        return others + revisions.filter { $0.content == target.content }
    }

    /// The results that no later run can change, because their revisions are no longer active.
    package var finalRuns: RunResults {
        (runs ?? [:]).filter { number, state in number != active.revision && state != .running }
    }

    /// Records what the site knows about its programs now.
    package mutating func noteRuns(_ results: RunResults) {
        var known = runs ?? [:]
        for revision in revisions {
            let number = revision.revision
            guard let result = results[number] else { continue }
            let isFinal = result != .running && known[number] != .failed
            if number == active.revision || isFinal { known[number] = result }
        }
        runs = known.isEmpty ? nil : known
    }

    /// Takes the newest list into account, and drops the revisions that are no longer worth holding.
    mutating func review(_ list: Rollout, at site: SiteIdentity) {
        isUntargeted = list.targets(site) ? nil : true
        retain(from: revisions.dropFirst(), in: list)
    }

    /// Returns the record without these revisions, or nil if the active one is among them.
    package func releasing(_ released: [Rollout]) -> InstalledRollout? {
        func isReleased(_ revision: Rollout) -> Bool {
            released.contains { $0.name == revision.name && $0.id == revision.id }
        }
        // The rollout may have been targeted again, or rolled back, since the choice was made.
        if isReleased(active) { return isTargeted ? self : nil }
        var record = self
        if let previous, isReleased(previous) { record.previous = nil }
        record.setGoodReleases((goodReleases ?? []).filter { !isReleased($0) })
        return record
    }

    private mutating func replaceActive(with revision: Rollout, in list: Rollout) {
        let history = revisions
        var seen = Set(revision.content.images)
        let former = imagesByRecency.filter { seen.insert($0).inserted }
        formerImages = former.isEmpty ? nil : Array(former.prefix(Rollout.imageLimit))
        if active.content != revision.content { isFirstInstall = nil }
        // The program does not run again for the same content.
        if active.content == revision.content, let run = runs?[active.revision] {
            runs?[revision.revision] = run
        }
        earlySettings = nil
        active = revision
        retain(from: history.filter { $0.id != revision.id }, in: list)
    }

    /// - Parameter history: the most recently active revision first.
    private mutating func retain(from history: some Collection<Rollout>, in list: Rollout) {
        let good = history.filter { isGood($0, in: list) }
        var releases: [Rollout] = []
        // A candidate may repeat the content of a release, as when only its sites differ. That content stays good.
        if !list.hasReleased(active) { releases += good.filter { $0.content == active.content }.prefix(1) }
        releases += good.filter { $0.content != active.content }.prefix(1)
        previous = history.first { $0.content != active.content }
        setGoodReleases(releases.filter { $0.id != previous?.id })
    }

    /// Also forgets what is known of the revisions that are no longer held.
    private mutating func setGoodReleases(_ releases: [Rollout]) {
        goodReleases = releases.isEmpty ? nil : releases
        let numbers = revisions.map(\.revision)
        runs = runs?.filter { numbers.contains($0.key) }
        abandoned = abandoned?.filter(numbers.contains)
        if runs?.isEmpty == true { runs = nil }
        if abandoned?.isEmpty == true { abandoned = nil }
    }

    // MARK: rollbacks at the site

    /// Rejects the content of `newest`, or accepts it again if `number` names a revision with that content.
    package mutating func rollBack(from newest: Rollout, to number: Int?) throws(CommandFailure) {
        let named = ([newest] + revisions).first { $0.revision == number }
        if named?.content == newest.content { return accept(newest) }
        guard number == nil || named != nil else {
            let numbers = Set(([newest] + revisions).map(\.revision)).sorted().map { "\($0)" }
            throw CommandFailure(
                .usage,
                "this node can only return to revision \(numbers.joined(separator: " or ")); choose others at the head office"
            )
        }
        var target = active
        if let named {
            target = named
        } else if active.content == newest.content {
            target = try requireRollbackTarget(in: newest)
        } else if rejected != newest.content, !isGood(active, in: newest) {
            target = rollbackTarget(in: newest) ?? active
            // The head office has rolled back too, and its revision is not active yet.
            if target.content == newest.content { return returnTo(target, in: newest) }
        }
        rejected = newest.content
        if target.content != active.content { returnTo(target, in: newest) }
    }

    private func requireRollbackTarget(in list: Rollout) throws(CommandFailure) -> Rollout {
        if let target = rollbackTarget(in: list) { return target }
        guard let previous else {
            throw CommandFailure(.usage, "this node has no earlier revision of \(list.name)")
        }
        var defect = "the head office has withdrawn or rolled back"
        if list.hasReleased(previous) {
            let wasLeft = abandoned?.contains(previous.revision) == true
            defect = wasLeft ? "an operator has rolled back" : "the program has not succeeded for"
        }
        throw CommandFailure(
            .incomplete,
            "nothing was changed: \(defect) revision \(previous.revision), this node's previous one; "
                + "to activate it anyway, add --revision \(previous.revision)")
    }

    private mutating func returnTo(_ target: Rollout, in list: Rollout) {
        var left = (abandoned ?? []).filter { $0 != target.revision }
        if active.id > target.id, active.content != target.content { left.append(active.revision) }
        abandoned = left
        replaceActive(with: target, in: list)
    }

    private mutating func accept(_ newest: Rollout) {
        guard rejected == newest.content else { return }
        rejected = nil
        guard let undone = previous, undone.content == newest.content else { return }
        returnTo(undone, in: newest)
    }
}

extension Rollout {
    /// Whether this list shows that a revision has passed its canaries, and was not withdrawn or rolled back since.
    func hasReleased(_ other: Rollout) -> Bool {
        guard other.id < id else { return other.promoted || other.id == id && promoted }
        guard !withdraws(other) else { return false }
        // The site may have missed the promotion. Every other candidate is among the withdrawn revisions.
        return other.promoted || other.id <= releasedRevision?.id ?? 0
    }
}
