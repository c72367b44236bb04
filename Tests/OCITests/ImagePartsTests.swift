import OCI
import Support
import Testing

private func digest(_ name: String) -> Digest { Digest(of: Array(name.utf8)) }

/// A registry in which the image `x` has the configuration `x config`, and the layers `x base`, `x top` and `shared`.
private struct Documents {
    var outlines: [Digest: ManifestOutline] = [:]

    mutating func image(_ name: String, on platform: String? = nil, attesting subject: String? = nil)
        -> ManifestOutline.Entry
    {
        outlines[digest(name)] = ManifestOutline(
            entries: [], configuration: digest("\(name) config"),
            layers: ["\(name) base", "shared", "\(name) top"].map(digest))
        return .init(
            digest(name), platform: platform.flatMap(Platform.init(parsing:)), attested: subject.map(digest))
    }

    @discardableResult
    mutating func index(_ name: String, _ entries: [ManifestOutline.Entry]) -> ManifestOutline.Entry {
        outlines[digest(name)] = ManifestOutline(entries: entries, configuration: nil, layers: [])
        return .init(digest(name))
    }

    /// Adds an index of the images `amd` and `arm`, with attestations of its own.
    mutating func build(_ name: String, prefix: String = "") {
        var entries: [ManifestOutline.Entry] = []
        for (own, platform) in [("amd", "linux/amd64"), ("arm", "linux/arm64")] {
            entries.append(image(prefix + own, on: platform))
            entries.append(image("\(name) about \(own)", on: "unknown/unknown", attesting: prefix + own))
        }
        index(name, entries)
    }

    func lists(_ root: String) -> [ImageParts] { ImageParts.list(of: digest(root)) { outlines[$0] } }

    func platforms(_ root: String, lacking blobs: String...) -> PullablePlatforms {
        PullablePlatforms(lists(root)) { !blobs.map(digest).contains($0.digest) }
    }
}

struct ImagePartsTests {
    @Test(
        arguments: [
            ([], true), (["v1 about amd top"], false), (["amd config"], false), (["shared"], false),
            (["arm base", "arm top"], true), (["arm config", "arm top"], true), (["arm top"], false),
            (["arm config", "arm base"], false),
        ] as [([String], Bool)])
    func anImageIsWholeIfEachPulledPlatformIs(missing: [String], isWhole: Bool) {
        var documents = Documents()
        documents.build("v1")
        #expect(documents.lists("v1").isWhole { !missing.map(digest).contains($0.digest) } == isWhole)
    }

    @Test func entriesWithoutAPlatformAreNeededOnlyIfNoEntryHasOne() {
        var documents = Documents()
        let others = [documents.image("notes"), documents.image("report", on: "unknown/unknown")]
        let amd = documents.image("amd", on: "linux/amd64")
        let nested = documents.index("nested", [amd])
        documents.index("image", others + [nested])
        documents.index("artifact", others)
        #expect(documents.lists("image").map { $0.digests(.manifest) } == [[digest("amd")]])
        #expect(documents.lists("image")[0].digests(.index) == ["image", "nested"].map(digest))
        #expect(
            documents.lists("artifact").map { $0.digests(.manifest) } == [["notes", "report"].map(digest)])
    }

    @Test func anIndexThatMultipliesItsPartsIsCutOffAndNotWhole() {
        var documents = Documents()
        var entries = [documents.image("leaf")]
        for level in 0..<6 {
            let below = entries
            entries = (0..<30).map { documents.index("\(level) \($0)", below) }
        }
        let lists = documents.lists("5 0")
        #expect(lists.reduce(0) { $0 + $1.parts.count } < 500_000)
        #expect(!lists.isWhole { _ in true })
    }

    @Test func loadingSkipsTheAttestationOfAMissingPlatform() async {
        var documents = Documents()
        documents.build("v1")
        documents.outlines[digest("arm")] = nil
        var loaded: [Digest] = []
        _ = await ImageParts.load(digest("v1")) {
            loaded.append($0)
            return documents.outlines[$0]
        }
        #expect(loaded == ["v1", "amd", "arm", "v1 about amd"].map(digest))
    }

    @Test func aBuildYieldsOnlyIfNoMachineLosesByIt() {
        var documents = Documents()
        documents.build("v1")
        documents.build("rebuild")
        documents.build("v2", prefix: "new ")
        let whole = documents.platforms("v1")
        let unattested = documents.platforms("v2", lacking: "v2 about amd top")
        #expect(unattested.yields(to: whole, needingAttestations: true))
        #expect(!unattested.yields(to: whole, needingAttestations: false))
        #expect(
            !unattested.yields(to: documents.platforms("v1", lacking: "arm top"), needingAttestations: true))
        #expect(
            documents.platforms("v1", lacking: "shared").yields(to: unattested, needingAttestations: true))
        #expect(!unattested.replaces(whole, needingAttestations: true))
        #expect(unattested.replaces(whole, needingAttestations: false))
        #expect(!unattested.isLesserRebuild(of: whole))
        #expect(documents.platforms("rebuild", lacking: "rebuild about amd top").isLesserRebuild(of: whole))
    }
}
