import Gossip
import NodeTrust
import Support
import Testing

@testable import FleetHeadOffice
@testable import FleetModel

extension TestOffice {
    fileprivate func receipt(_ name: String) throws -> SiteReceipt {
        let id = try #require(index.site(named: name)?.key)
        return try SiteReceipt(parsing: try #require(index.receipt(ofSite: id)).encoded)
    }

    /// The site's newest node returns the receipt.
    fileprivate func review(_ receipt: SiteReceipt) -> ReceiptReview {
        let nodes = receipt.records.members.values.map(\.value.node)
        let key = nodes.max { ($0.enrolled, $0.name) < ($1.enrolled, $1.name) }?.key ?? ""
        return ReceiptReview(receipt, from: key, in: index, now: now)
    }

    fileprivate func ignores(_ receipt: SiteReceipt) -> Bool {
        let result = review(receipt)
        return result.records.isEmpty && result.changes.isEmpty && !result.hasNews
    }

    fileprivate var waiting: [String] {
        index.waitingChanges.map { index.status(of: $1, id: $0).description }.sorted()
    }

    /// Returns the alarms, as do the next two.
    @discardableResult
    fileprivate mutating func take(_ receipt: SiteReceipt) throws -> [String] {
        let result = review(receipt)
        var records = result.records
        records.merge(try index.holding(result.changes, now: now))
        return commit(records)
    }

    @discardableResult
    fileprivate mutating func decideAll(approves: Bool) -> [String] {
        let changes = index.waitingChanges
        var records = index.dismissing(Array(changes.keys))
        if approves { records.merge(index.applying(Array(changes.values))) }
        return commit(records)
    }

    @discardableResult
    fileprivate mutating func merge(_ receipt: SiteReceipt) throws -> [String] {
        let alarms = try take(receipt)
        return alarms + decideAll(approves: true)
    }

    private mutating func commit(_ records: Inventory) -> [String] {
        let result = InventoryMerge(records, into: index)
        index = result.index
        return result.alarms.map(\.description)
    }

    fileprivate mutating func open(_ site: String) throws { try enroll("\(site)-1", try apply(.add, site)) }

    /// Adopts a refused node, as after a restore. Creates the site if it is missing.
    fileprivate mutating func readmit(_ name: String, from lost: TestOffice, to site: String) throws {
        if self.site(site) == nil { try apply(.add, site) }
        let members = lost.index.inventory.members.values
        var member = try #require(members.first { $0.value.node.name == name }).value
        member.site = try #require(index.site(named: site)?.key)
        member.token = nil
        member.node.enrolled = now
        var change = Inventory()
        change.members["adopted-\(name)"] = Inventory.Entry(member, now: now)
        save(change)
    }

    /// Applies a change after a restore at the time 2000, and returns whether that has saved anything.
    fileprivate mutating func repeatChange(_ change: SiteChange) throws -> Bool {
        let edit = try InventoryEdit(
            change, of: index, reports: [], candidates: [], address: .init(url: url, fingerprint: nil),
            now: now)
        var records = edit.records
        try records.addScopes(of: change, to: index, now: now)
        records.rewriteFields(of: change, in: index, restored: 2000, now: now)
        let before = index.inventory
        save(records)
        return index.inventory != before
    }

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
    @Test func theRemovalOfAClientNodeChangesTheReceiptAndReturnsWithoutApproval() throws {
        var office = TestOffice()
        try office.open("oslo")
        var restored = office
        let id = try #require(office.index.site(named: "oslo")?.key)
        let before = try office.receipt("oslo")
        office.save(office.index.adding(clientToken: "token", expires: 5000, toSite: id, now: office.now))
        #expect(try office.receipt("oslo") == before)
        office.save(office.index.removing(clientNode: "key", name: "till-1", fromSite: id, now: office.now))
        let after = try office.receipt("oslo")
        #expect(after != before)
        #expect(office.ignores(after))

        try restored.take(after)
        try restored.take(before)
        #expect(restored.waiting.isEmpty)
        #expect(restored.index.directory.hasRemoved(clientNode: "key", fromSite: "oslo"))
        #expect(restored.ignores(after))
    }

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
        for position in order { try restored.merge(receipts[position]) }
        #expect(restored.nodes == ["oslo": ["oslo-2"]])
        #expect(restored.index.directory.revokedKeys == office.index.directory.revokedKeys)
    }

    @Test(arguments: [false, true]) func aSuspendedSiteYieldsItsNameUntilTheDecision(approves: Bool) throws {
        var office = TestOffice()
        try office.open("oslo")
        var restored = office
        office.now = 1500
        try office.apply(.remove, "oslo")
        try office.enroll("other", try office.apply(.add, "oslo"))
        let receipt = try office.receipt("oslo")
        let alarms = try restored.take(receipt)
        #expect(alarms.isEmpty)
        #expect(restored.waiting == ["remove the site oslo"])
        #expect(restored.nodes == ["oslo": ["other"]])
        restored.decideAll(approves: approves)
        try restored.take(receipt)
        #expect(restored.waiting.isEmpty)
        #expect(restored.nodes == ["oslo": [approves ? "other" : "oslo-1"]])
        #expect(restored.index.directory.suspendedKeys.isEmpty)
    }

    @Test(arguments: [true, false]) func aReceiptCannotClaimASuspendedNode(byKey: Bool) throws {
        var office = TestOffice()
        try office.open("oslo")
        var restored = office
        let real = try #require(office.index.inventory.members.values.first).value
        office.now = 1500
        try office.apply(.remove, "oslo")
        try office.enroll("other", try office.apply(.add, "oslo"))
        let receipt = try office.receipt("oslo")
        try restored.take(receipt)

        var forged = real
        forged.site = receipt.site
        if byKey { forged.credential = nil } else { forged.node.key = "another key" }
        var records = receipt.records
        records.members["forged"] = Inventory.Entry(forged, now: 1500)
        try restored.take(SiteReceipt(site: receipt.site, records: records, removals: receipt.removals))
        #expect(restored.index.inventory.members["forged"] == nil)
    }

    @Test func aRemovedNodeThatReturnsLaterIsSuspended() throws {
        var office = TestOffice()
        var restored = office
        for name in ["oslo", "closed"] { try office.open(name) }
        let late = try office.receipt("closed")
        try office.apply(.remove, "closed")
        try restored.take(try office.receipt("oslo"))
        #expect(restored.waiting.isEmpty)
        try restored.take(late)
        #expect(restored.waiting == ["remove the site closed"])
        #expect(restored.index.directory.suspendedKeys == office.index.directory.revokedKeys)
        #expect(InventoryIndex(restored.index.inventory).directory.suspendedKeys.count == 1)
    }

    @Test func onlyANarrowerScopeTakesEffectWithoutApproval() throws {
        var office = TestOffice()
        try office.open("oslo")
        var restored = office
        try office.setScope(.rollouts, of: "oslo")
        try restored.take(try office.receipt("oslo"))
        try office.setScope(.all, of: "oslo")
        try office.apply(.set, "oslo") { $0.labels = ["ring=1"] }
        try restored.take(try office.receipt("oslo"))
        #expect(restored.index.directory.scopes["oslo"]?.mode == .rollouts)
        #expect(restored.site("oslo")?.settings.labels == [])
        #expect(
            restored.waiting == ["for oslo: set scope.mode = all", "for oslo: set site.label.ring = ring=1"])
    }

    @Test func aReceiptChangesNoRecordOfAnotherSite() throws {
        var office = TestOffice()
        for name in ["oslo", "bergen"] { try office.open(name) }
        var copy = office
        copy.now = 2000
        try copy.apply(.set, "bergen") { $0.labels = ["ring=1"] }
        try copy.enroll("bergen-2", try copy.apply(.token, "bergen"))
        let id = try #require(copy.index.site(named: "oslo")?.key)
        var writer = WireWriter()
        writer.writeText(id)
        writer.writeBlock(copy.index.inventory.encoded)
        writer.writeNumber(0)
        #expect(office.ignores(try SiteReceipt(parsing: writer.bytes)))
    }

    @Test func anOldReceiptChangesNothing() throws {
        var office = TestOffice()
        try office.open("oslo")
        try office.setScope(.all, of: "oslo")
        let old = try office.receipt("oslo")
        try office.setScope(.rollouts, of: "oslo")
        #expect(office.ignores(old))
        try office.apply(.remove, "oslo")
        #expect(office.ignores(old))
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
            let alarms = try restored.merge(receipt)
            #expect(alarms.isEmpty)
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
        try empty.merge(try office.receipt("oslo"))
        try joined.merge(try office.receipt("oslo"))
        #expect(empty.nodes == ["oslo": ["oslo-1"]])
        #expect(empty.index.directory.scopes["oslo"]?.mode == .rollouts)
        #expect(joined.nodes == ["oslo": ["other"]])
    }

    @Test func aReceiptDoesNotRevertALaterEdit() throws {
        var office = TestOffice()
        try office.open("oslo")
        try office.apply(.set, "oslo") { $0.labels = ["canary=yes"] }
        var restored = office
        for label in ["a=1", "b=2"] { try office.apply(.set, "oslo") { $0.labels = [label] } }
        restored.now = 2000
        try restored.apply(.set, "oslo") { $0.removeLabels = ["canary"] }
        try restored.merge(try office.receipt("oslo"))
        #expect(restored.site("oslo")?.settings.labels == ["a=1", "b=2"])
        #expect(restored.ignores(try office.receipt("oslo")))
    }

    @Test(arguments: [false, true], [false, true])
    func aNodeThatIsRemovedAfterARestoreStaysRemoved(isInBackup: Bool, isRemoved: Bool) throws {
        var office = TestOffice()
        try office.open("oslo")
        if isInBackup { try office.enroll("n1", try office.apply(.token, "oslo")) }
        var restored = office
        office.now = 1500
        if isInBackup { try office.apply(.remove, "oslo") { $0.node = "n1" } }
        try office.enroll("n1", try office.apply(.token, "oslo"))
        restored.now = 2000
        if !isInBackup { try restored.readmit("n1", from: office, to: "oslo") }
        if isRemoved { try restored.apply(.remove, "oslo") { $0.node = "n1" } }
        try restored.merge(try office.receipt("oslo"))
        #expect(restored.nodes == ["oslo": isRemoved ? ["oslo-1"] : ["n1", "oslo-1"]])
    }

    @Test func aNodeThatHasJoinedAgainAfterItsRemovalReturns() throws {
        var office = TestOffice()
        try office.open("oslo")
        office.now = 1500
        try office.apply(.remove, "oslo") { $0.node = "oslo-1" }
        var restored = office
        try office.enroll("oslo-1", try office.apply(.token, "oslo"))
        try restored.merge(try office.receipt("oslo"))
        #expect(restored.nodes == ["oslo": ["oslo-1"]])
    }

    @Test(arguments: [false, true]) func anAdoptedNodeMovesToTheReturningSite(wasRemoved: Bool) throws {
        var office = TestOffice()
        var restored = office
        try office.open("oslo")
        var receipt = try office.receipt("oslo")
        try office.enroll("n1", try office.apply(.token, "oslo"))
        restored.now = 2000
        try restored.readmit("n1", from: office, to: "oslo")
        if wasRemoved {
            try office.apply(.remove, "oslo") { $0.node = "n1" }
            receipt = try office.receipt("oslo")
        }
        try restored.merge(receipt)
        #expect(restored.nodes == ["oslo": wasRemoved ? ["oslo-1"] : ["n1", "oslo-1"]])
        #expect(restored.site("oslo")?.secret == office.site("oslo")?.secret)
    }

    @Test(arguments: [false, true], [false, true])
    func aSuppliedTokenLeadsToTheReturningSite(returnsFirst: Bool, isSameSecret: Bool) throws {
        func add(_ secret: String, to office: inout TestOffice) throws {
            try office.apply(.add, "oslo") {
                $0.ifMissing = true
                $0.tokenSecret = secret
            }
        }
        var office = TestOffice()
        var restored = office
        let first = String(repeating: "a", count: 40)
        let secret = isSameSecret ? first : String(repeating: "b", count: 40)
        try add(first, to: &office)
        try office.enroll("oslo-1", first)
        restored.now = 2000
        if !returnsFirst { try add(secret, to: &restored) }
        try restored.merge(try office.receipt("oslo"))
        if returnsFirst || !isSameSecret { try add(secret, to: &restored) }
        let before = restored.index.inventory
        try add(secret, to: &restored)
        #expect(restored.index.inventory == before)
        try restored.enroll("oslo-2", secret)
        #expect(restored.nodes == ["oslo": ["oslo-1", "oslo-2"]])
    }

    @Test func aChangeThatIsRepeatedAfterARestoreWinsOverAReceipt() throws {
        var office = TestOffice()
        try office.enroll("oslo-1", try office.apply(.add, "oslo") { $0.labels = ["ring=2"] })
        try office.setScope(.rollouts, of: "oslo")
        var restored = office
        try office.setScope(.all, of: "oslo")
        try office.apply(.set, "oslo") { $0.labels = ["ring=1", "canary=yes", "region=north"] }
        var change = SiteChange(.set, "oslo")
        change.scope = "rollouts"
        change.labels = ["ring=2"]
        change.removeLabels = ["canary"]
        change.ifExists = true
        restored.now = 2000
        let results = [try restored.repeatChange(change), try restored.repeatChange(change)]
        #expect(results == [true, false])
        try restored.merge(try office.receipt("oslo"))
        #expect(restored.index.directory.scopes["oslo"]?.mode == .rollouts)
        #expect(restored.site("oslo")?.settings.labels == ["region=north", "ring=2"])
    }

    @Test func theVersionOfAReceiptChangesExactlyWhenTheReceiptDoes() throws {
        var office = TestOffice()
        for name in ["oslo", "bergen"] { try office.open(name) }
        let id = try #require(office.index.site(named: "oslo")?.key)
        func configure(_ owner: String, _ office: inout TestOffice) {
            office.save(office.index.setting(fields: ["config.a": "1"], of: owner, now: office.now))
        }
        let steps: [(inout TestOffice) throws -> Void] = [
            { try $0.apply(.set, "oslo") { $0.labels = ["ring=1"] } },
            { try $0.apply(.set, "bergen") { $0.labels = ["ring=2"] } },
            { try $0.setScope(.rollouts, of: "oslo") },
            { try $0.enroll("oslo-2", try $0.apply(.token, "oslo")) },
            { try $0.open("bodo") },
            { configure("all", &$0) }, { configure("label:ring=1", &$0) }, { configure("label:ring=2", &$0) },
            { configure(id, &$0) },
            { try $0.apply(.remove, "bergen") },
        ]
        for (number, step) in steps.enumerated() {
            let (receipt, version) = (
                try office.receipt("oslo"), office.index.receiptVersion(ofSite: id, signers: [])
            )
            try step(&office)
            let isSame = try office.receipt("oslo") == receipt
            #expect(
                (office.index.receiptVersion(ofSite: id, signers: []) == version) == isSame, "step \(number)")
        }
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
        #expect(list.status(hiding: KnownSites { _ in false }, now: 1).shown.map(\.awaited) == [true, false])
        #expect(usual.status(hiding: KnownSites { _ in false }, now: 1).shown.map(\.awaited) == [false])
        #expect(usual.secondsLeft(interval: .seconds(30), now: 0) == nil)
        #expect([0, 123_000].map { list.secondsLeft(interval: .seconds(30), now: $0) } == [123, nil])
        var restarted = RefusedNodes(list.saved, now: day)
        for signed in [early, try report("late")] {
            restarted.record(signed, credential: "c", from: "a", now: day)
        }
        #expect(
            restarted.status(hiding: KnownSites { _ in false }, now: day).shown.map(\.awaited) == [
                true, false,
            ])
    }

    @Test func anAwaitedNodeStaysListedWhileItIsSilent() throws {
        var list = restored
        let day: Int64 = 86_400_000
        list.record(try report("shop"), credential: "c", from: "a", now: 1)
        list.record(try report("stranger", address: nil), credential: "c", from: "a", now: 1)
        list.prune(now: day) { _ in false }
        let saved = try JSONCoding.decode(RefusedNodes.Saved.self, from: try JSONCoding.encode(list.saved))
        var restarted = RefusedNodes(saved, now: day)
        restarted.prune(now: 2 * day) { _ in false }
        #expect(
            list.status(hiding: KnownSites { _ in false }, now: day).shown.map { "\($0.name) \($0.awaited)" }
                == [
                    "shop true"
                ])
        #expect(
            restarted.status(hiding: KnownSites { _ in false }, now: day)
                == list.status(hiding: KnownSites { _ in false }, now: day))
        restarted.prune(now: 31 * day) { _ in false }
        #expect(RefusedNodes(restarted.saved, now: 31 * day).entries.isEmpty)
    }

    @Test func aRestoreKeepsTheEpochOfItsFirstStartFor30Days() {
        var list = restored
        list.start(inEpoch: 3)
        list = RefusedNodes(list.saved, now: 1)
        list.start(inEpoch: 4)
        #expect([1, 31 * 86_400_000].map { list.restoredEpoch(now: $0) } == [3, nil])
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
        #expect(
            list.status(hiding: KnownSites { _ in false }, now: 1).shown.map { "\($0.name) \($0.awaited)" }
                == [
                    "next false"
                ])
    }
}
