import Foundation
import OCI
import ServerTesting
import StatusReport
import Support
import Testing
import ZoneCopies

@Suite struct HoldingMessageTests {
    private func fixture(_ name: String) throws -> [UInt8] {
        let directory = URL(filePath: #filePath).appending(path: "../../../Data/releases/holdings")
        return Array(try Data(contentsOf: directory.appending(path: name).standardized))
    }

    private func holdings(in list: [UInt8]) throws -> [Holding] {
        var holdings: [Holding] = []
        try Holding.forEach(in: list) { holdings.append($0) }
        return holdings
    }

    private func list(of holdings: [Holding]) -> [UInt8] {
        var writer = WireWriter()
        for holding in holdings { holding.write(to: &writer) }
        return writer.bytes
    }

    private func items(_ holdings: [Holding]) -> [OfflineItem] {
        var contents = ZoneContents()
        for holding in holdings { contents.add(holding, of: 0) }
        let rule = OfflineRule(
            contents, members: [.init(name: "a", isTrusted: true, mayHavePrivate: true)],
            defaultPlatform: Platform(os: "linux", architecture: "amd64"))
        return rule.verdicts(at: FakeTime.milliseconds).map(\.item)
    }

    @Test func theReleasedMessagesKeepTheirMeaning() throws {
        #expect(try ProfileRequest(parsing: fixture("request") + [42]) == .holdings(known: 6, offset: 300))
        let page = try HoldingsPage(parsing: fixture("page") + [42])
        #expect(try page.encoded == fixture("page"))
        #expect(page.activity.bytesToClients == 2000)
        // The last block has a type of a later release.
        let found = try holdings(in: page.bytes + [2, 99, 0])
        #expect(list(of: found) == page.bytes)
        #expect(items(found).map(\.name) == ["r.test/app:v1", "m.test/a@v1.0.0"])
        #expect(items(found).allSatisfy { $0.state == .available && $0.isInUse })
        #expect(items(found).first?.platforms == ["linux/amd64"])

        #expect(
            try NameHistory.keys(in: fixture("name-history")) == [PartKey(name: "go/m.test/a@v1.0.0.zip")])
    }

    @Test func sizesFollowTheReleasedFields() throws {
        let use = Holding.Use(time: nil, isPrivate: false)
        var manifest = Holding.Manifest(repository: "r.test/app", digest: Digest(of: [1]), use: use)
        manifest.isHosted = true
        manifest.sizes = [400, -1, .max]
        var module = Holding.Module(name: "m.test/a@v1.0.0", use: use)
        module.sizes = [3000, 20, 0]
        let found = try holdings(in: list(of: [.manifest(manifest), .module(module)]))
        manifest.sizes = [400, 0, 1 << 40]
        #expect(found == [.manifest(manifest), .module(module)])
    }

    /// Changes each byte of a page, and cuts the page at each position.
    @Test func aMutatedPageIsRejectedOrCanBeJudged() throws {
        let original = try fixture("page")
        for index in original.indices {
            let values: [UInt8] = [0, 1, 0x7f, 0xff, original[index] ^ 1]
            let mutations = values.map { original[..<index] + [$0] + original[(index + 1)...] }
            for bytes in (mutations + [original[..<index]]).map({ Array($0) }) {
                guard let page = try? HoldingsPage(parsing: bytes), let found = try? holdings(in: page.bytes)
                else { continue }
                #expect(try holdings(in: list(of: found)) == found)
                #expect(items(found).allSatisfy { $0.state != .safe })
            }
        }
    }
}
