import OCI
import Problems
import ServerTesting
import StatusReport
import Support
import Testing
import ZoneCopies

/// The holdings of the nodes a, b and c.
private struct Site {
    static let now = FakeTime.milliseconds
    static let tag = ContentUnit.tag(repository: "r.test/app", "v1")
    static let module = ContentUnit.module("m.test/a@v1.0.0")

    var contents = ZoneContents()
    var members = ["a", "b", "c"].map { OfflineRule.Member(name: $0, isTrusted: true, mayHavePrivate: true) }
    var unknown: [NodeStatus.Survival.Unknown] = []
    var use = Holding.Use(time: now - 1000, isPrivate: false)
    var isHosted = false
    var reportsSizes = true

    static func digest(_ name: String) -> Digest { Digest(of: Array(name.utf8)) }

    mutating func add(_ holding: Holding, at nodes: [Int]) {
        for node in nodes { contents.add(holding, of: node) }
    }

    mutating func blobs(_ names: String..., in repository: String = "r.test/app", at nodes: [Int]) {
        for digest in names.map(Self.digest) {
            add(.blob(PartKey(digest, in: repository)), at: nodes)
            if !use.isPrivate { add(.blob(PartKey(publicBlob: digest)), at: nodes) }
        }
    }

    mutating func manifest(
        _ name: String, layers: [String] = [], entries: [Holding.Manifest.Entry] = [],
        configuration: String? = nil, wasTagged: Bool = false,
        at nodes: [Int]
    ) {
        var manifest = Holding.Manifest(repository: "r.test/app", digest: Self.digest(name), use: use)
        manifest.layers = layers.map(Self.digest)
        manifest.entries = entries
        manifest.configuration = configuration.map(Self.digest)
        manifest.wasTagged = wasTagged
        manifest.isHosted = isHosted
        if reportsSizes {
            manifest.sizes = Array(repeating: 100, count: 1 + layers.count + (configuration == nil ? 0 : 1))
        }
        add(.manifest(manifest), at: nodes)
    }

    mutating func tag(
        _ target: String, previous: String? = nil, _ authority: Holding.Authority = .firstHand,
        time: Int64 = now - 5000, at nodes: [Int]
    ) {
        var tag = Holding.Tag(repository: "r.test/app", tag: "v1", target: Self.digest(target), use: use)
        tag.previous = previous.map(Self.digest)
        tag.authority = authority
        tag.checked = time
        tag.learned = time
        add(.tag(tag), at: nodes)
    }

    mutating func module(hasZip: Bool = true, tileWidth: Int, at nodes: [Int], tileAt tileNodes: [Int]) {
        var module = Holding.Module(name: Self.module.name, use: use)
        module.hasZip = hasZip
        module.hasLostZip = !hasZip
        module.hasGoMod = true
        module.hasInfo = true
        add(.module(module), at: nodes)
        add(
            .record(.init(module: PartKey(name: module.name), database: "sum.test", number: 3, treeSize: 10)),
            at: nodes)
        add(.tile(PartKey(name: "sumdb/sum.test/tile/8/0/000"), width: tileWidth), at: tileNodes)
    }

    var rule: OfflineRule {
        OfflineRule(
            contents, members: members, unknown: unknown,
            defaultPlatform: Platform(os: "linux", architecture: "amd64"))
    }

    func item(_ unit: ContentUnit = tag, for platforms: [String] = []) -> OfflineItem {
        rule.verdict(on: unit, for: platforms.compactMap(Platform.init(parsing:)), at: Self.now).item
    }
}

@Suite struct OfflineRuleTests {
    @Test func anImageIsAsSafeAsItsRarestPart() {
        var site = Site()
        site.tag("image", at: [0, 1])
        site.manifest("image", layers: ["base", "top"], at: [0, 1])
        site.blobs("base", in: "r.test/other", at: [1, 2])
        site.blobs("top", at: [2])
        #expect(site.item().state == .available)
        #expect(site.item().reason == "depends on c")
        site.blobs("top", at: [0])
        #expect(site.item().state == .safe)
    }

    @Test func aPrivateImageNeedsItsOwnLinks() {
        var site = Site()
        site.blobs("base", in: "r.test/other", at: [0, 1])
        site.use.isPrivate = true
        site.tag("image", at: [0, 1])
        site.manifest("image", layers: ["base", "top"], at: [0, 1])
        site.blobs("top", at: [0, 1])
        #expect(site.item().state == .incomplete)
        #expect(site.item().isPrivate)
    }

    @Test func aTagWithOnlyTheLayersOfOtherImagesIsUnavailable() {
        var site = Site()
        site.tag("image", at: [0])
        site.manifest("image", layers: ["base", "top"], at: [0])
        site.manifest("other", layers: ["base"], at: [0])
        site.blobs("base", at: [0])
        #expect(site.item().state == .unavailable)
        #expect(site.item().remedy == "edgenode warm r.test/app:v1")
    }

    @Test func aPlatformNeedsItsAttestationAndNoOtherPlatform() {
        var site = Site()
        let (arm, attestation) = (Site.digest("arm"), Site.digest("attestation"))
        site.tag("index", at: [0, 1])
        site.manifest(
            "index",
            entries: [
                .init(Site.digest("amd"), platform: "linux/amd64"), .init(arm, platform: "linux/arm64"),
                .init(attestation, attested: arm),
            ], at: [0, 1])
        #expect(site.item().state == .unavailable)
        site.manifest("arm", layers: ["layer"], at: [0, 1])
        site.blobs("layer", at: [0, 1])
        site.manifest("attestation", layers: ["statement"], at: [0, 1])
        #expect(site.item().state == .incomplete)
        #expect(site.item().reason == "linux/arm64 lacks its attestation")
        #expect(site.item().remedy == "edgenode warm r.test/app:v1 --platform linux/arm64")
        site.blobs("statement", at: [0, 1])
        #expect(site.item().state == .safe)
        #expect(site.item().platforms == ["linux/arm64"])
        #expect(site.item(for: ["linux/amd64"]).state == .unavailable)
        #expect(site.item(for: ["linux/s390x"]).reason == "the image is not built for linux/s390x")
        #expect(site.contents.units == [Site.tag])
    }

    @Test func aTagCountsOnlyIfTheOthersAcceptIt() {
        var site = Site()
        for node in 0...1 { site.members[node].isTrusted = false }
        site.manifest("image", layers: ["top"], at: [0, 1, 2])
        site.blobs("top", at: [0, 1, 2])
        site.tag("image", at: [0])
        #expect(site.item().reason == "the other nodes do not trust a for the tag")
        var copied = site
        copied.tag("image", .secondHand, at: [1])
        #expect(copied.item().state == .unavailable)
        site.tag("image", at: [1])
        #expect(site.item().reason == "depends on a and b")
        site.tag("image", .secondHand, at: [2])
        #expect(site.item().state == .safe)
    }

    @Test func aMovedTagNeedsItsNewBuildUnlessTheNodeKeptThePreviousOne() {
        var site = Site()
        site.manifest("old", layers: ["old layer"], at: [0, 1])
        site.blobs("old layer", at: [0, 1])
        site.tag("old", at: [1])
        site.manifest("new", layers: ["new layer"], at: [0])
        var forgetful = site
        forgetful.tag("new", time: Site.now, at: [0])
        #expect(forgetful.item().state == .incomplete)
        #expect(forgetful.item().reason?.hasSuffix("only some nodes serve an older build") == true)
        site.tag("new", previous: "old", time: Site.now, at: [0])
        #expect(site.item().state == .safe)
        #expect(site.item().reason?.hasPrefix("serves the previous build") == true)
    }

    @Test func aBuildWithoutItsAttestationYieldsOnlyToAWholeOne() {
        var site = Site()
        for build in ["old", "new"] {
            let entries: [Holding.Manifest.Entry] = [
                .init(Site.digest("amd"), platform: "linux/amd64"),
                .init(Site.digest("about \(build)"), attested: Site.digest("amd")),
            ]
            site.manifest(build, entries: entries, at: [0, 1])
        }
        site.manifest("amd", layers: ["layer"], at: [0, 1])
        site.blobs("layer", at: [0, 1])
        site.tag("new", previous: "old", at: [0, 1])
        #expect(site.item().reason == "linux/amd64 lacks its attestation")
        site.manifest("about old", at: [0, 1])
        #expect(site.item().state == .safe)
        #expect(site.item().reason?.hasPrefix("serves the previous build") == true)
    }

    /// Returns the reasons for a tag, its manifest and its layer at these nodes. Each member has room for them.
    private func risks(at nodes: [Int] = [0], _ change: (inout Site) -> Void = { _ in }) -> [String: Int64] {
        var site = Site()
        for node in site.members.indices { site.members[node].room = 100 }
        change(&site)
        site.tag("image", site.isHosted ? .hosted : .firstHand, at: nodes)
        site.manifest("image", layers: ["top"], at: nodes)
        site.blobs("top", at: nodes)
        let figure = site.rule.survival(nodes: site.members.count)
        #expect(figure.total == .init(bytes: 200, names: 3))
        return Dictionary(uniqueKeysWithValues: figure.atRisk.map { ($0.reason, $0.names) })
    }

    @Test func aSecondCopyOfATagCountsOnlyIfTheOtherNodesAcceptIt() {
        #expect(risks(at: [0, 1]) { $0.members[2].isTrusted = false } == [:])
        #expect(risks(at: [0, 1]) { $0.members[1].isTrusted = false } == ["not_trusted": 1])
        #expect(risks(at: [0, 1, 2]) { for node in 0...2 { $0.members[node].isTrusted = false } } == [:])
    }

    @Test func aSingleCopyHasItsReason() {
        #expect(risks { $0.members[1].room = 99 } == ["copying": 3])
        #expect(risks { $0.members[0].isTrusted = false } == ["copying": 2, "not_trusted": 1])
        #expect(risks { $0.members.removeLast(2) } == ["no_local_member": 3])
        #expect(risks { for node in 1...2 { $0.members[node].room = 99 } } == ["no_room": 3])
        #expect(risks { $0.members[0].room = nil } == ["copying_off": 3])
        #expect(risks { for node in 1...2 { $0.members[node].room = nil } } == ["copying_off": 3])
        #expect(risks { $0.isHosted = true } == ["hosted": 3])
        #expect(risks { $0.use.time = nil } == ["prefetched": 3])
        let withoutRole = risks { site in
            site.use.isPrivate = true
            for node in 1...2 { site.members[node].mayHavePrivate = false }
        }
        #expect(withoutRole == ["private": 3])
        let besideOlder = risks { site in
            site.members.removeLast(2)
            site.unknown = [.init(node: "b", reason: "older release")]
        }
        #expect(besideOlder == ["older_release": 3])
    }

    @Test func theFigureIsUnknownWhileNoHolderReportsASize() {
        var site = Site()
        site.reportsSizes = false
        site.manifest("image", at: [1])
        #expect(site.rule.survival(nodes: 3).unknown == [.init(node: "b", reason: "older release")])
        site.reportsSizes = true
        site.manifest("image", at: [0])
        #expect(site.rule.survival(nodes: 3).isKnown)
        #expect(site.rule.survival(nodes: 3).surviving == .init(bytes: 100, names: 1))
    }

    @Test func neitherAReplacedBuildNorOldContentIsInUse() {
        var site = Site()
        site.manifest("replaced", wasTagged: true, at: [0])
        site.manifest("pulled by digest", at: [0])
        site.use.time = Site.now - 8 * 86_400_000
        site.tag("new", time: Site.now, at: [0])
        let inUse = site.rule.verdicts(at: Site.now).filter(\.item.isInUse).map(\.item.name)
        #expect(inUse == ["r.test/app@\(Site.digest("pulled by digest"))"])
    }

    @Test(arguments: [("shared", false), ("{}", false), ("own", true), ("configuration", true)])
    func anImageWithoutATagIsInUseOnceItsDownloadHasBegun(blob: String, isInUse: Bool) {
        var site = Site()
        let configuration = blob == "{}" ? blob : "configuration"
        site.manifest("image", layers: ["own", "missing", "shared"], configuration: configuration, at: [0])
        site.manifest("other", layers: ["shared"], at: [0])
        site.blobs(blob, at: [0])
        let image = ContentUnit.digest(repository: "r.test/app", Site.digest("image"))
        #expect(!site.item(image).state.isPullable)
        #expect(site.item(image).isInUse == isInUse)
        site.tag("image", at: [0])
        #expect(site.item().isInUse)
    }

    @Test(arguments: [
        (10, [0, 1], OfflineItem.State.safe), (12, [2], .available), (9, [0, 1], .incomplete),
    ])
    func aModuleNeedsTheProofOfItsChecksum(width: Int, tileNodes: [Int], state: OfflineItem.State) {
        var site = Site()
        site.module(tileWidth: width, at: [0, 1], tileAt: tileNodes)
        #expect(site.item(Site.module).state == state)
    }

    @Test func aModuleWhoseZipWasEvictedIsStillListed() {
        var site = Site()
        site.module(hasZip: false, tileWidth: 10, at: [0, 1], tileAt: [0, 1])
        #expect(site.rule.verdicts(at: Site.now).map(\.item.state) == [.unavailable])
        #expect(site.item(.goMod(Site.module.name)).state == .safe)
    }

    @Test func anUnknownNodeMattersOnlyForWhatTheOthersLack() {
        var site = Site()
        site.unknown = [.init(node: "d", reason: "older release")]
        site.module(tileWidth: 10, at: [0, 1], tileAt: [0, 1])
        #expect(site.item(Site.module).state == .safe)
        #expect(site.item().state == .unknown)
        #expect(site.item().remedy == nil)
    }

    @Test func theWarningWaitsForDownloadsAndNamesNothingPrivate() throws {
        var (site, warning) = (Site(), OfflineWarning())
        site.tag("image", at: [0])
        site.manifest("image", layers: ["top"], at: [0])
        site.use.isPrivate = true
        site.module(hasZip: false, tileWidth: 10, at: [0], tileAt: [0])
        let verdicts = site.rule.verdicts(at: Site.now)
        let layer = PartKey(Site.digest("top"), in: "r.test/app")
        #expect(warning.problem(among: verdicts, downloads: [], at: Site.now) == nil)
        #expect(warning.isWaiting)
        let later = Site.now + OfflineWarning.grace
        let early = warning.problem(among: verdicts, downloads: [layer], at: later)
        #expect(early?.facts["names"] == "1 private image or module")
        let problem = warning.problem(among: verdicts, downloads: [], at: later + OfflineWarning.grace)
        #expect(problem?.facts["names"] == "r.test/app:v1 and 1 more")
        #expect(problem?.remedy.contains("edgenode warm r.test/app:v1") == true)
        #expect(warning.problem(among: [], downloads: [], at: later) == nil)
    }

    @Test func theSummaryNeverRoundsUpOrHidesANode() {
        var figure = NodeStatus.Offline(nodes: 3)
        figure.unknown = [.init(node: "edge3", reason: "older release")]
        #expect(figure.summary == "Unknown for edge3 (older release).")
        var counts = NodeStatus.Offline.Counts()
        (counts.used, counts.available, counts.safe) = (1000, 1000, 999)
        figure.images = counts
        #expect(figure.summary.contains("at least 1000 can be pulled offline; at least 999 also"))
        #expect(figure.copiesSummary(.init(nodes: 3)).contains("at least 99 % of these images"))
    }
}
