import FleetModel
import NodeTrust
import Testing

@testable import FleetPlan

/// The revisions 1 to 5 of a rollout, whose IDs are their numbers. The revisions 3 and 5 have the content of 2.
private let revisions: [Rollout] = [2, 4, 4, 6, 4].reduce(into: []) { all, build in
    all.append(Rollout("till", after: all.last, Builds(app: build).content, draft().delivery, now: 1))
}
private let site = SiteIdentity(name: "shop-1")

private struct SiteNode {
    var list = revisions[0]
    var installed: InstalledRollout?
    var fetched: [Rollout] = []

    init(activating numbers: Int...) { for number in numbers { activate(number) } }

    var active: Int? { installed?.active.revision }
    var entry: NeighborState.Entry { .init(list, installed: installed, site: site, isServed: true) }

    var state: NeighborState {
        var state = NeighborState()
        state.rollouts["till"] = entry
        return state
    }

    mutating func activate(_ number: Int) {
        list = revisions[number - 1]
        installed = InstalledRollout(activating: list, isNewest: true, after: installed)
    }

    mutating func rollBack(to revision: Int? = nil, at time: Int64, beside neighbors: SiteNode...) throws {
        try installed?.rollBackSite(from: list, to: revision, at: time, neighbors: neighbors.map(\.entry))
    }

    /// Returns whether anything has changed.
    @discardableResult
    mutating func follow(_ other: SiteNode) -> Bool {
        if other.list.serial > list.serial { list = other.list }
        switch SiteAgreement(
            list, installed: installed, site: site, neighbors: [other.entry], fetched: fetched
        ).step {
        case .keep: return false
        case .fetch(let id):
            fetched.append(revisions[Int(id) - 1])
            return follow(other)
        case .save(let record):
            installed = record
            return true
        }
    }
}

/// Lets two nodes follow each other until neither changes.
private func meet(_ first: inout SiteNode, _ second: inout SiteNode) {
    for _ in 0..<4 {
        first.follow(second)
        second.follow(first)
    }
    let changes = [first.follow(second), second.follow(first)]
    #expect(changes == [false, false])
}

@Suite struct SiteAgreementTests {
    @Test(arguments: [[1, 2], [1], [2], [], [1, 2, 3]] as [[Int]])
    func aNodeFollowsARollbackWhateverItHad(history: [Int]) throws {
        var first = SiteNode(activating: 1, 2)
        var second = SiteNode()
        for number in history { second.activate(number) }
        let orders = [first, second].compactMap(\.installed?.order)
        try first.rollBack(at: 100)
        meet(&first, &second)
        #expect([first.active, second.active] == [1, 1])
        #expect(second.installed?.rejected == revisions[1].content)
        let order = try #require(first.installed?.order)
        #expect(second.installed?.order == order)
        #expect(orders.allSatisfy { $0 < order })
    }

    @Test func aNodeWithAnEarlyClockUndoesARollbackAndRepeatsIt() throws {
        var first = SiteNode(activating: 1, 2)
        var second = first
        try first.rollBack(at: 1_000_000)
        var absent = first
        meet(&first, &second)
        try second.rollBack(to: 2, at: 5, beside: first)
        meet(&first, &second)
        meet(&absent, &first)
        #expect([first.active, second.active, absent.active] == [2, 2, 2])
        try second.rollBack(at: 6, beside: first)
        meet(&first, &second)
        #expect([first.active, second.active] == [1, 1])
    }

    @Test func anUndoEndsOnlyTheRollbacksThatItsNodeKnew() throws {
        var first = SiteNode(activating: 1, 2)
        var second = first
        try first.rollBack(at: 1_000_000)
        try first.rollBack(to: 2, at: 1_000_001)
        let undone = try #require(first.installed?.order)
        try second.rollBack(at: 5)
        meet(&first, &second)
        #expect([first.active, second.active] == [1, 1])
        #expect(try #require(second.installed?.order) > undone)
    }

    @Test func oneUndoEndsTwoRollbacksThatHaveMet() throws {
        var first = SiteNode(activating: 1, 2)
        var second = first
        try first.rollBack(at: 10)
        try second.rollBack(at: 20)
        var absent = first
        meet(&first, &second)
        try second.rollBack(to: 2, at: 30)
        meet(&absent, &second)
        #expect([absent.active, second.active] == [2, 2])
    }

    @Test func otherContentEndsARollbackWithoutBringingTheRejectedBuildBack() throws {
        var first = SiteNode(activating: 1, 2)
        var second = SiteNode(activating: 1, 2, 4)
        try first.rollBack(at: 10)
        meet(&first, &second)
        #expect([first.active, second.active] == [1, 4])
        // The head office releases the rejected content again.
        second.activate(5)
        meet(&first, &second)
        #expect(first.installed?.rejected == nil)
    }

    @Test func repeatingTheCommandOnAFollowerChangesNothing() throws {
        var first = SiteNode(activating: 1, 2)
        var second = first
        try first.rollBack(at: 10)
        meet(&first, &second)
        let before = second.installed
        try second.rollBack(at: 20, beside: first)
        #expect(second.installed == before)
    }

    @Test func aRollbackOfAnEarlierReleaseSpreadsOnlyWhenItIsRepeated() throws {
        var first = SiteNode(activating: 1, 2)
        var second = first
        try first.installed?.rollBack(from: revisions[1], to: nil)
        meet(&first, &second)
        #expect(second.active == 2)
        #expect(first.state.revisionsAhead(at: second.state) == ["till": 2])
        try first.rollBack(at: 10, beside: second)
        meet(&first, &second)
        #expect(second.active == 1)
        #expect(first.state.revisionsAhead(at: second.state).isEmpty)
    }

    @Test func aListWaitsForTheProfileThatDecidesHowToInstallIt() {
        var record = SiteRecord(id: "1", name: "shop-1")
        var own = SiteNode(activating: 1).state
        own.profile = NeighborState.Profile(record, settings: 1)
        record.labels = ["ring=early"]
        var other = SiteNode(activating: 1, 2).state
        other.profile = NeighborState.Profile(record, settings: 2)
        other.isConnected = true
        own.isConnected = true
        #expect(own.newerLists(of: other).isEmpty)
        #expect(own.newerProfile(of: other) == nil)

        own.isConnected = false
        #expect(own.newerLists(of: other).isEmpty)
        own.profile = own.newerProfile(of: other)
        #expect(own.profile == NeighborState.Profile(record, settings: 1))
        #expect(own.newerLists(of: other) == ["till"])
        #expect(other.newerLists(of: own).isEmpty)

        // The head office may be withholding the list.
        for isConnected in [true, nil] {
            own.isConnected = isConnected
            #expect(own.newerLists(of: other).isEmpty)
        }
    }
}
