import ChunkStore
import Foundation
import HTTPFront
import Synchronization
import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeTestSupport

@Suite("A store of an earlier release", .serialized)
struct ReleasedStoreTests {
    /// A data folder of a release.
    struct Store: Sendable, CustomTestStringConvertible {
        let release: Release
        let name: String
        /// The schema version of its index.
        var schema: Int64 = 5
        var pins: Set<String> = []

        var testDescription: String { "\(release.name)/\(name)" }
    }

    private static let pins: Set = [
        "go/example.com/kit@v1.0.0.*", "go/example.com/tiny@*", "oci/registry.sample.test/library/app:1",
    ]
    private static let rolloutPin =
        "oci/site/team/app@sha256:eb8516d90e5f81ae562b991e2f8b8a8b0a8edef700f4316921d8e1a421002938"
    private static let hostedPins: Set = [
        "oci/site/team/app:latest",
        "oci/site/team/app@sha256:d4caeb07f0acee09217fd4707082cc905f855e90ffc4530638e9e34c46b5013b",
    ]
    private static let tillPin =
        "oci/site/team/app@sha256:d1cfa15c3ec04b799b4f816bb981b24ecb3327397395a798e1b0efcae6e4b659"
    private static let appPin =
        "oci/site/team/app@sha256:287d41c212215571b3ed0d587dec695093963a39e5a3879b8cfb71a033e46784"
    private static let withoutCatalog = [
        Store(release: .v48882de, name: "closed", pins: pins),
        Store(release: .v48882de, name: "killed", pins: pins.union(["go/example.com/late@*"])),
    ]
    private static let withCatalog =
        [
            Store(
                release: .vf94722c8, name: "first", schema: 6,
                pins: ["oci/registry.sample.test/library/base:1"]),
            Store(release: .vf94722c8, name: "second"),
            Store(
                release: .v030, name: "first", pins: ["oci/registry.sample.test/library/base:1", rolloutPin]),
            Store(release: .v030, name: "second", pins: [rolloutPin]),
            Store(
                release: .v040, name: "first",
                pins: hostedPins.union(["oci/registry.sample.test/library/base:1"])),
            Store(release: .v040, name: "second", pins: hostedPins),
            Store(
                release: .v050, name: "first",
                pins: hostedPins.union([
                    "oci/registry.sample.test/library/base:1", "oci/registry.sample.test/library/tool:1",
                ])),
            Store(release: .v050, name: "second", pins: hostedPins),
            Store(release: .v060, name: "first", pins: ["oci/registry.sample.test/library/base:1", tillPin]),
            Store(release: .v060, name: "second", pins: [tillPin]),
            Store(release: .v070, name: "first", pins: ["oci/registry.sample.test/library/base:1", appPin]),
            Store(release: .v070, name: "second", pins: [appPin]),
        ] + (6...9).map { Store(release: .vf94722c8, name: "schema\($0)", schema: $0) }

    /// The release of the bundle, the inventory and the interrupted download.
    private let release = Release.v48882de

    @Test(arguments: withoutCatalog + withCatalog)
    func servesIdenticalContentOfflineToAuthorizedClients(store: Store) async throws {
        try await expectIntact(store, in: try await ReleasedSite(store.release, store.name))
    }

    @Test(arguments: withCatalog)
    func servesIdenticalContentAfterIndexRebuild(store: Store) async throws {
        let site = try await ReleasedSite(store.release, store.name)
        try site.deleteIndex()
        try await expectIntact(store, in: site)
        let schema = try site.database("index.sqlite").first("PRAGMA user_version") { $0.integer(0) }
        #expect(
            try #require(schema) >= store.schema, "releases that cannot read the store must still refuse it")
    }

    private func expectIntact(_ store: Store, in site: ReleasedSite) async throws {
        let (process, url) = try await site.node.start()
        let released = try store.release.served(store.name)
        try await site.expectServed(released, at: url)
        let secret = released.filter { !$0.isPublic }
        if !secret.isEmpty {
            #expect(
                try await site.answers(secret.map(\.path), of: url, as: ReleasedSite.token)
                    == secret.map(\.answer))
        }
        let pins = try await site.node.run("pins")
        #expect(
            pins.status == 0 && Set(pins.output.split(separator: "\n").map(String.init)) == store.pins,
            "\(pins)")
        let verified = try await site.node.run("verify")
        #expect(verified.status == 0 && verified.output.hasSuffix(": 0 corrupt\n"), "\(verified)")
        if store.name == store.release.founderData {
            #expect(try await site.node.run("key").output == store.release.founderKey + "\n")
        }
        try await ReleasedSite.stop(process)
    }

    @Test func resumesPartialDownloadOfEarlierRelease() async throws {
        let ranges = Mutex<[String]>([])
        let registry = try await ScriptedNode { request in
            guard request.target.hasSuffix("/blobs/sha256:" + LargeLayer.digest) else {
                return .now(.text(.ok, "{}"))
            }
            ranges.withLock { $0.append(request.headers["Range"] ?? "all of it") }
            return .now(Response(status: .ok, headers: ["ETag": "\"1\""], body: .array(LargeLayer.bytes)))
        }
        let site = try await ReleasedSite(release, "closed")
        try site.configure { $0.replacing("http://127.48.88.3:5000", with: registry.url) }
        let (process, url) = try await site.node.start()
        let path = "/v2/registry.sample.test/library/large/blobs/sha256:" + LargeLayer.digest
        let answer = try #require(try await site.answers([path], of: url).first)
        #expect(answer.status == 200 && answer.digest == LargeLayer.digest)
        let asked = ranges.withLock { $0 }
        #expect(!asked.isEmpty && asked.allSatisfy { $0.hasPrefix("bytes=2097152-") }, "\(asked)")
        try await ReleasedSite.stop(process)
        await registry.stop()
    }

    @Test func importsBundleOfEarlierRelease() async throws {
        let site = try await ReleasedSite(release, nil)
        let bundle = release.folder + "/site.bundle"
        #expect(try await site.node.run("import", bundle).status == 77, "a key that nobody trusts")
        let imported = try await site.node.run("import", "--trust", release.founderKey, bundle)
        #expect(imported.status == 0, "\(imported.errors)")
        let (process, url) = try await site.node.start()
        let parts = ["kit/@v/v1.2.0.", "tiny/@v/v1.0.1.", "secret/@v/v1.1.0.", "library/docker/"]
        let released = try release.served("closed").filter { one in
            parts.contains { one.path.contains($0) }
        }
        #expect(released.count == 13)
        try await site.expectServed(released, at: url)
        try await ReleasedSite.stop(process)
    }

    @Test func exportHonorsInventoryOfEarlierRelease() async throws {
        let site = try await ReleasedSite(release, "closed")
        let output = site.node.folder.path + "/bundle"
        let exported = try await site.node.run(
            "export", "-o", output, "--inventory", release.folder + "/inventory",
            "example.com/kit@v1.2.0")
        #expect(exported.status == 0, "\(exported.errors)")
        let manifest = String(decoding: try Data(contentsOf: URL(filePath: output)), as: UTF8.self)
        #expect(manifest.contains("\"absent\":true") && manifest.contains("go/example.com/kit@v1.2.0.zip"))
        #expect(!manifest.contains("PK\u{3}\u{4}"), "the zip came along")
    }
}

/// The layer of which the release had got two of three MiB.
private enum LargeLayer {
    static let digest = "3ed637f0d3a33a53015e0161d8ddcc2256266561f6cda9ba0208c740ceba800f"
    static let bytes = (UInt8(0)..<48).flatMap { [UInt8](repeating: $0, count: 65_536) }
}
