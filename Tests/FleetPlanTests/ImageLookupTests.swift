import FleetModel
import OCI
import Testing

@testable import FleetPlan

struct ImageLookupTests {
    var list: Rollout?
    var installed: InstalledRollout?

    /// Signs a revision with one build of `site/app`.
    @discardableResult
    mutating func offer(_ build: Int, tag: String? = nil, _ draft: RolloutDraft = draft()) -> Rollout {
        var content = Builds(app: 2 * build).content
        content.images[0].tag = tag ?? "\(build)"
        var next = Rollout("till", after: list, content, draft.delivery, now: 1)
        if !next.promoted { next.released = list?.releasedRevision.map(Rollout.Release.init) }
        list = next
        return next
    }

    @discardableResult
    mutating func install(_ build: Int, tag: String? = nil) -> Rollout {
        let revision = offer(build, tag: tag)
        installed = InstalledRollout(activating: revision, isNewest: true, after: installed)
        return revision
    }

    func match(
        _ tags: String..., digest: String? = nil, includesPrivate: Bool = true, site: String = "shop-1"
    )
        -> ImageLookup.Match
    {
        let wanted = tags.map {
            ImageLookup.Image(
                repository: "site/app", tag: $0, digest: digest, includesPrivate: includesPrivate)
        }
        return ImageLookup(wanted, repository: \.repository)
            .match(list: list, installed: installed, site: SiteIdentity(name: site))
    }

    @Test mutating func anOlderRevisionDoesNotStandInForANewerOne() {
        #expect(match("1") == .unknown)
        let first = install(1)
        #expect(match("2") == .unknown)
        let second = offer(2)
        #expect(match("1") == .active(first))
        #expect(match("2") == .due(second))
        #expect(match("1", "2") == .unknown)
    }

    @Test mutating func aMovedTagMeansTheNewerImage() {
        let first = install(1, tag: "stable")
        let second = offer(2, tag: "stable")
        #expect(match("stable") == .due(second))
        #expect(match("stable", digest: first.content.images[0].digest) == .active(first))
    }

    @Test mutating func aCandidateDelaysOnlyItsCanaries() {
        let first = install(1, tag: "stable")
        let candidate = offer(2, tag: "stable", draft(canaries: "shop-2"))
        #expect(match("stable") == .active(first))
        #expect(match("stable", site: "shop-2") == .due(candidate))
        let digest = candidate.content.images[0].digest
        #expect(match("stable", digest: digest) == .deferred(candidate))
        #expect(match("stable", digest: digest, site: "depot") == .untargeted(candidate))
    }

    @Test mutating func remembersImagesBeyondThePreviousRevision() {
        let revisions = (1...4).map { install($0) }
        installed = installed?.releasing(Array(revisions.dropLast()))
        for revision in revisions.dropLast() {
            #expect(match("\(revision.revision)") == .superseded([revision.content.images[0]]))
        }
    }

    @Test mutating func aLocalRollbackRefusesTheNewestRevision() throws {
        let first = install(1)
        let second = install(2)
        try installed?.rollBack(from: second, to: nil)
        #expect(match("1") == .active(first))
        #expect(match("2") == .rolledBack)
    }

    @Test mutating func privateImagesAndRemovedRolloutsAreUnknown() {
        install(1)
        #expect(match("1", includesPrivate: false) == .unknown)
        list?.removed = true
        #expect(match("1") == .unknown)
    }
}
