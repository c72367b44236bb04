import FleetModel
import Gossip
import Support
import Testing

@testable import FleetHeadOffice

extension TestOffice {
    fileprivate func receipt(_ name: String) throws -> SiteReceipt {
        let id = try #require(index.site(named: name)?.key)
        return try SiteReceipt(parsing: try #require(index.receipt(ofSite: id)).encoded)
    }

    fileprivate mutating func merge(_ receipt: SiteReceipt) {
        index = InventoryMerge(index.change(merging: receipt, now: now), into: index).index
    }

    fileprivate mutating func open(_ site: String) throws { try enroll("\(site)-1", try apply(.add, site)) }

    fileprivate mutating func setScope(_ mode: SiteScope.Mode, of name: String) throws {
        now += 1
        let id = try #require(index.site(named: name)?.key)
        var change = Inventory()
        change[scopeOf: id] = (index.inventory[scopeOf: id] ?? Inventory.Entry(SiteScope(), now: now))
            .updated(now: now) { $0.mode = mode }
        index.merge(index.entries(saving: change, now: now))
    }
}

struct ReceiptTests {
    @Test(arguments: [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]])
    func removalsWinInAnyOrder(order: [Int]) throws {
        var office = TestOffice()
        var restored = office
        try office.open("oslo")
        try office.open("closed")
        var receipts = [try office.receipt("oslo"), try office.receipt("closed")]
        try office.apply(.remove, "closed")
        try office.enroll("oslo-2", try office.apply(.replace, "oslo"))
        receipts.append(try office.receipt("oslo"))
        for position in order { restored.merge(receipts[position]) }
        #expect(restored.nodes == ["oslo": ["oslo-2"]])
        #expect(restored.index.directory.revokedKeys == office.index.directory.revokedKeys)
    }

    @Test func anOldReceiptChangesNothing() throws {
        var office = TestOffice()
        try office.open("oslo")
        try office.setScope(.all, of: "oslo")
        let old = try office.receipt("oslo")
        try office.setScope(.rollouts, of: "oslo")
        #expect(office.index.change(merging: old, now: 5000).isEmpty)
        try office.apply(.remove, "oslo")
        #expect(office.index.change(merging: old, now: 5000).isEmpty)
    }

    @Test(arguments: [false, true]) func theLaterScopeWinsWithoutAConflict(isReversed: Bool) throws {
        var office = TestOffice()
        try office.open("oslo")
        var restored = office
        var receipts: [SiteReceipt] = []
        for mode in [SiteScope.Mode.all, .rollouts] {
            try office.setScope(mode, of: "oslo")
            receipts.append(try office.receipt("oslo"))
        }
        for receipt in isReversed ? receipts.reversed() : receipts {
            let change = restored.index.change(merging: receipt, now: 5000)
            #expect(InventoryMerge(change, into: restored.index).alarms.isEmpty)
            restored.merge(receipt)
        }
        #expect(restored.index.directory.scopes["oslo"]?.mode == .rollouts)
    }

    @Test func aReturningSiteDisplacesOnlyAnEmptyOneAndKeepsItsRestriction() throws {
        var office = TestOffice()
        try office.open("oslo")
        try office.setScope(.all, of: "oslo")
        var empty = TestOffice()
        empty.now = 2000
        let token = try empty.apply(.add, "oslo")
        try empty.setScope(.rollouts, of: "oslo")
        var joined = empty
        try joined.enroll("other", token)
        empty.merge(try office.receipt("oslo"))
        joined.merge(try office.receipt("oslo"))
        #expect(empty.nodes == ["oslo": ["oslo-1"]])
        #expect(empty.index.directory.scopes["oslo"]?.mode == .rollouts)
        #expect(joined.nodes == ["oslo": ["other"]])
    }

    @Test func aRemovalChangesTheReceiptsOfOneGroup() throws {
        var office = TestOffice()
        let names = (0..<200).map { "shop-\($0)" }
        for name in names + ["closed"] { try office.open(name) }
        let before = try names.map(office.receipt)
        try office.apply(.remove, "closed")
        let changed = zip(before, try names.map(office.receipt)).count { $0 != $1 }
        // The mean is 12.5, and the chance of a number outside this range is below 0.001%.
        #expect((1...40).contains(changed))
    }

    @Test func eachHeadOfficeNodeOpensAReceiptUntilItsEpochEnds() throws {
        var office = TestOffice()
        try office.open("oslo")
        let receipt = try office.receipt("oslo")
        let nodes = try (0..<3).map { _ in try NodeKey.generate() }
        let keys = nodes.prefix(2).map { ReceiptKey(of: $0, epoch: 3) }
        let sealed = try SealedReceipt(parsing: SealedReceipt(receipt, keys: keys).encoded)
        #expect(sealed == SealedReceipt(receipt, keys: keys))
        #expect(nodes.map { sealed.opened(by: $0, minimumEpoch: 0) } == [receipt, receipt, nil])
        #expect(sealed.opened(by: nodes[0], minimumEpoch: 4) == nil)
        let secret = try #require(office.site("oslo")).secret
        #expect(!String(decoding: sealed.encoded, as: UTF8.self).contains(secret))
        let bytes = SealedReceipt(receipt, keys: [keys[0]]).encoded
        for position in stride(from: 0, to: bytes.count, by: 7) {
            var forged = bytes
            forged[position] ^= 1
            #expect((try? SealedReceipt(parsing: forged))?.opened(by: nodes[0], minimumEpoch: 0) == nil)
        }
    }
}

struct RefusedNodesTests {
    private func report(_ name: String, address: String? = "10.1.2.3:4891") throws -> SignedReport {
        var report = NodeReport(name: name, site: SiteIdentity(name: name), interval: .seconds(30))
        report.origin = ReportOrigin(time: 0, process: 1)
        report.origin?.address = address
        return SignedReport(report, key: try NodeKey.generate())
    }

    private var restored: RefusedNodes {
        var saved = RefusedNodes.Saved()
        saved.isRestored = true
        return RefusedNodes(saved, now: 0)
    }

    @Test func onlyANodeThatAppearsSoonAfterARestoreIsAwaited() throws {
        var (usual, list) = (RefusedNodes(RefusedNodes.Saved(), now: 0), restored)
        let (early, day) = (try report("early"), Int64(86_400_000))
        usual.record(early, credential: "c", from: "a", now: 1)
        list.record(early, credential: "c", from: "a", now: 1)
        list.record(try report("not-enrolled", address: nil), credential: "c", from: "a", now: 1)
        #expect(list.status(now: 1).map(\.awaited) == [true, false])
        #expect(usual.status(now: 1).map(\.awaited) == [false])
        #expect(usual.secondsLeft(interval: .seconds(30), now: 0) == nil)
        #expect([0, 123_000].map { list.secondsLeft(interval: .seconds(30), now: $0) } == [123, nil])
        var restarted = RefusedNodes(list.saved, now: day)
        for signed in [early, try report("late")] {
            restarted.record(signed, credential: "c", from: "a", now: day)
        }
        #expect(restarted.status(now: day).map(\.awaited) == [true, false])
    }

    @Test func oneAddressCannotFillTheListAndADismissalLasts() throws {
        var list = restored
        for number in 0..<40 { list.record(try report("x\(number)"), credential: "c", from: "a", now: 0) }
        let shop = try report("shop")
        list.record(shop, credential: "c", from: "b", now: 0)
        #expect(list.entries.count == RefusedNodes.limitPerAddress + 1)
        let counts = [list.dismiss("shop"), list.dismiss("*")]
        #expect(counts == [1, RefusedNodes.limitPerAddress])
        list = RefusedNodes(list.saved, now: 1)
        for signed in [shop, try report("next")] { list.record(signed, credential: "c", from: "b", now: 1) }
        #expect(list.status(now: 1).map { "\($0.name) \($0.awaited)" } == ["next false"])
    }
}
