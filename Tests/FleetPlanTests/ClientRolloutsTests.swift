import FleetModel
import Testing

@testable import FleetPlan

/// The revisions 1 to 3 of a rollout, whose IDs are their numbers.
private let revisions: [Rollout] = (1...3).reduce(into: []) { all, build in
    all.append(Rollout("till", after: all.last, Builds(app: 2 * build).content, draft().delivery, now: 1))
}

private func view(of site: String = "shop-1") -> SiteView {
    SiteView(node: nodeID(1), name: "oslo-1", site: SiteIdentity(name: site))
}

/// One of the site's nodes.
private struct Member {
    var list = revisions[0]
    var installed: InstalledRollout?

    init(activating numbers: Int...) { for number in numbers { activate(number) } }

    mutating func activate(_ number: Int) {
        list = revisions[number - 1]
        installed = InstalledRollout(activating: list, isNewest: true, after: installed)
    }

    /// Rolls back, and then repeats the activation as the node's next attempt does.
    func rolledBack(to revision: Int? = nil, at time: Int64) throws -> Member {
        var record = try #require(installed)
        try record.rollBack(from: list, to: revision)
        record.noteRollback(from: list, at: time)
        var next = self
        next.installed = InstalledRollout(
            activating: record.active, isNewest: record.active == list, after: record)
        return next
    }

    func offer(_ progress: RolloutProgress = RolloutProgress(.complete), isSettled: Bool = true)
        -> ReleaseOffer
    {
        ReleaseOffer(
            installing: list, installed: installed,
            settledRevision: isSettled ? installed?.active.revision : nil,
            progress: progress, view())
    }
}

extension ClientRollouts {
    /// Returns the active revision after each release.
    @discardableResult
    fileprivate mutating func hear(_ offers: [ReleaseOffer]) -> [Int?] {
        offers.map { offer in
            record(offer.release, version: 1, of: "till")
            return activeRevision(of: "till")?.number
        }
    }

    fileprivate func progress(isConnected: Bool = true) -> RolloutProgress? {
        progress(of: entries(runners: ["till"]), isConnected: isConnected)["till"]
    }
}

@Suite struct ClientRolloutsTests {
    @Test func aFailoverNeverReturnsToAnEarlierDecision() throws {
        let behind = Member(activating: 1)
        let current = Member(activating: 1, 2)
        let rolledBack = try current.rolledBack(at: 100)
        let rolledBackLater = try current.rolledBack(at: 110)
        let undone = try rolledBack.rolledBack(to: 2, at: 120)
        let undoneByAWrongClock = try rolledBack.rolledBack(to: 2, at: 5)
        var recovered = rolledBack
        recovered.activate(3)
        var removed = current
        removed.list.serial += 1
        removed.list.removed = true

        let cases: [([Member], [Int?])] = [
            ([Member(), behind, current, behind, Member(), current], [nil, 1, 2, 2, 2, 2]),
            ([behind, Member(activating: 1, 2, 3)], [1, 3]),
            ([current, rolledBack, current, rolledBackLater, current], [2, 1, 1, 1, 1]),
            ([rolledBack, undone, rolledBackLater, undone], [1, 2, 2, 2]),
            ([rolledBack, undoneByAWrongClock], [1, 2]),
            ([rolledBack, recovered, rolledBackLater], [1, 3, 3]),
            ([current, removed, behind, current], [2, nil, nil, nil]),
        ]
        for (members, expected) in cases {
            var rollouts = ClientRollouts()
            #expect(rollouts.hear(members.map { $0.offer() }) == expected)
        }
    }

    @Test func theNewestRevisionFollowsARollbackThatEndedBeforeItArrived() throws {
        var member = Member(activating: 1)
        member.list = revisions[1]
        member = try member.rolledBack(at: 100).rolledBack(to: 2, at: 110)
        var rollouts = ClientRollouts()
        #expect(rollouts.hear([member.offer()]) == [1])
        member.activate(2)
        #expect(rollouts.hear([member.offer()]) == [2])
    }

    @Test func aRevisionIsPullableOnlyAtANodeThatHasItActive() {
        var rollouts = ClientRollouts()
        rollouts.hear([Member(activating: 1, 2).offer()])
        #expect(rollouts.isPullable("till"))
        #expect(!ClientRollouts(decisions: rollouts.decisions).isPullable("till"))
        for offer in [Member(activating: 1).offer(), Member(activating: 1, 2).offer(isSettled: false)] {
            rollouts.hear([offer])
            #expect(!rollouts.isPullable("till") && rollouts.progress()?.state == .waiting)
        }
        rollouts.hear([Member(activating: 2).offer()])
        #expect(rollouts.takeOffers(["till": 1, "tools": 7]) == ["tools": 7])
        #expect(rollouts.isPullable("till"))
        #expect(rollouts.takeOffers([:]).isEmpty && !rollouts.isPullable("till"))
    }

    @Test func aClientNodeIsNewOnlyToTheFirstContentOfItsFirstReply() {
        var new = ClientRollouts()
        var old = ClientRollouts()
        _ = old.takeOffers([:])
        _ = old.takeOffers(["till": 1])
        _ = new.takeOffers(["till": 1])
        old.hear([Member(activating: 1).offer()])
        new.hear([Member(activating: 1).offer()])
        #expect(old.runTarget(of: "till")?.isFirstInstall == false)
        #expect(new.runTarget(of: "till")?.isFirstInstall == true)
        new.hear([Member(activating: 1, 2).offer()])
        #expect(new.runTarget(of: "till")?.isFirstInstall == false)
    }

    @Test func theStatusWaitsForTheNewestRevisionAndTheReportDoesNot() {
        let cases: [(RolloutProgress, String?)] = [
            (RolloutProgress(.complete), nil),
            (RolloutProgress(.fetching), "for oslo-1 to fetch the newest revision"),
            (RolloutProgress(.waiting, "for the canary sites"), "for the canary sites"),
            (
                RolloutProgress(.failed, "site/secret is denied"),
                "for oslo-1, where the newest revision has failed"
            ),
        ]
        for (progress, detail) in cases {
            var rollouts = ClientRollouts()
            rollouts.hear([Member(activating: 1).offer(progress)])
            #expect(rollouts.progress()?.detail == detail)
            #expect(rollouts.progress()?.state == (detail == nil ? .complete : .waiting))
            #expect(rollouts.progress(isConnected: false)?.state == .waiting)
            let entry = rollouts.entries(runners: [])["till"]
            #expect(entry?.serial == 1 && entry?.progress.state == .complete)
        }
    }

    @Test func aDenialFailsOnlyARolloutWithARunner() {
        var denial = SiteRelease()
        denial.denied = true
        var rollouts = ClientRollouts()
        rollouts.record(denial, version: 1, of: "till")
        #expect(rollouts.entries(runners: []).isEmpty)
        #expect(rollouts.entries(runners: ["till"])["till"]?.progress.state == .failed)
    }

    @Test func theDecisionsAreBounded() {
        var rollouts = ClientRollouts()
        rollouts.hear([Member(activating: 1).offer()])
        for number in 0..<200 {
            let removal = SiteRelease.Decision(SiteRelease.Order(newest: 9), active: nil)
            rollouts.record(SiteRelease(decision: removal), version: 1, of: "gone-\(number)")
        }
        #expect(rollouts.decisions.count == 64 && rollouts.activeRevision(of: "till") != nil)
    }

    @Test func theSignerOffersWhatItsOwnSiteWouldInstall() {
        func candidate(_ draft: RolloutDraft) -> Rollout {
            var list = Rollout("till", after: revisions[0], revisions[1].content, draft.delivery, now: 1)
            if !list.promoted { list.released = Rollout.Release(revisions[0]) }
            return list
        }
        // The view has no time, so the window is closed.
        let night = candidate(draft(window: "01:00-02:00"))
        let cases: [(Rollout, site: String, client: UInt64?, active: Int?, obstacle: String?)] = [
            (revisions[1], "shop-1", 1, 2, nil),
            (revisions[1], "depot", nil, nil, "for a revision that targets the site"),
            (candidate(draft(canaries: "shop-1")), "shop-1", 1, 2, nil),
            (candidate(draft(canaries: "shop-2")), "shop-1", nil, 1, "for the canary sites"),
            (night, "shop-1", 1, nil, "for the window 01:00-02:00"),
            (night, "shop-1", nil, 2, nil),
            (night, "shop-1", 2, 2, nil),
        ]
        for (list, site, client, active, obstacle) in cases {
            let offer = ReleaseOffer(publishing: list, clientRevision: client, view(of: site))
            #expect(offer.release.decision?.active?.number == active && offer.release.obstacle == obstacle)
            #expect(offer.isTargeted == (site != "depot"))
        }
    }
}
