import ChunkStore
import Deflate
import Foundation
import Support
import Testing

@testable import StoreTestSupport

@Suite("Deduplicated layers")
struct LayerTests {
    @Test(arguments: [StreamEncoder.go(level: 6), .go(level: 1), .zlib(level: 6), .pgzip(level: 5, .old)])
    func deduplicatesBuildsLosslesslyAcrossRestart(encoder: StreamEncoder) async throws {
        let directory = TestDirectory()
        var store = try await directory.open()
        let layers = TestLayer.builds(6, files: 40, changed: 1, seed: 11).map { TestLayer.gzip($0, encoder) }
        var digests: [Digest] = []
        for layer in layers { digests.append(try await store.publish(layer)) }
        let whole = store.usedBytes
        for digest in digests {
            let outcome = try await store.deduplicate(digest)
            guard case .deduplicated = outcome else {
                Issue.record("\(outcome)")
                return
            }
        }
        #expect(store.usedBytes * 3 < whole, "\(store.usedBytes) of \(whole)")
        #expect(directory.files(below: "blobs").isEmpty)
        await store.close()
        store = try await directory.open()
        for (digest, layer) in zip(digests, layers) { #expect(try await store.bytes(digest) == layer) }
        #expect(try await StoreAudit(store: store, directory: directory.path).findings() == [])
        #expect(try await store.rehydrate(digests[3]))
        #expect(try await store.bytes(digests[3]) == layers[3])
        await store.close()
    }

    @Test(arguments: [
        StreamEncoder.go(level: 1), .go(level: 3), .go(level: 6), .klauspost(level: 6, .new),
        .klauspost(level: 9, .new), .pgzip(level: 5, .new),
    ])
    func readsEveryRangeOfDeduplicatedLayer(encoder: StreamEncoder) async throws {
        let directory = TestDirectory()
        let store = try await directory.open()
        let tar = TestLayer.builds(1, files: 110, changed: 0, seed: 6)[0]
        let layer = TestLayer.gzip(tar, encoder)
        let digest = try await store.publish(layer)
        _ = try await store.deduplicate(digest)
        try await store.expectRanges(of: digest, in: layer, upTo: 300_000)
        await store.close()
    }

    @Test(arguments: [false, true])
    func exposesLayerContentsForDeltas(isDeduplicated: Bool) async throws {
        let directory = TestDirectory()
        let store = try await directory.open { $0.smallObjectLimit = 1024 }
        let tar = TestLayer.tar([Self.file])
        let digest = try await store.publish(TestLayer.gzip(tar))
        if isDeduplicated { _ = try await store.deduplicate(digest) }
        let object = try #require(try await store.object(digest))
        let (blob, uncompressed) = try #require(store.sources(of: object))
        #expect(Digest(of: try blob.read(0..<blob.size)) == digest)
        #expect(try uncompressed.map { try $0.read(0..<$0.size) } == (isDeduplicated ? tar : nil))
        await store.close()
    }

    private static let file = TestLayer.File(name: "a", bytes: SampleBytes.make(seed: 5, count: 90_000))

    @Test(arguments: [
        "double path", "pax header", "no end", "cut short", "no archive", "size out of the archive",
        "empty",
    ])
    func unusualArchivesRoundTrip(kind: String) async throws {
        let file = Self.file
        var tar = TestLayer.tar([file, .init(name: "b", bytes: [1, 2, 3])])
        switch kind {
        case "double path": tar = TestLayer.tar([file, file, .init(name: "a", bytes: [7])])
        case "pax header":
            let record = Array("30 path=a/name/of/some/length\n".utf8)
            tar = TestLayer.tar([.init(name: "x", bytes: record, type: "x"), file])
        case "no end": tar.removeLast(1024)
        case "cut short": tar.removeLast(tar.count / 2 + 77)
        case "no archive": tar = SampleBytes.make(seed: 9, count: 200_001)
        case "size out of the archive":
            var endless = file
            endless.size = 1 << 32
            tar = TestLayer.tar([endless])
        default: tar = []
        }
        let directory = TestDirectory()
        let store = try await directory.open { $0.smallObjectLimit = 16 }
        let layer = TestLayer.gzip(tar)
        let digest = try await store.publish(layer)
        let outcome = try await store.deduplicate(digest)
        guard case .deduplicated = outcome else {
            Issue.record("\(outcome)")
            return
        }
        #expect(try await store.bytes(digest) == layer)
        await store.close()
    }

    @Test(arguments: [
        ("members of two kinds", ChunkIndexingOutcome.members), ("trailing bytes", .members),
        ("another encoder", .encoder),
        ("changed later on", .cut), ("damaged", .damaged), ("ends early", .damaged), ("bomb", .bomb),
        ("zstd", .zstd),
    ])
    func skipsIrreproducibleLayerAndRecordsReason(kind: String, indexingOutcome: ChunkIndexingOutcome)
        async throws
    {
        let tar = TestLayer.tar([
            Self.file, .init(name: "b", bytes: SampleBytes.make(seed: 6, count: 300_000)),
        ])
        var layer = TestLayer.gzip(tar)
        switch kind {
        case "members of two kinds": layer += TestLayer.gzip(tar, .go(level: 1))
        case "trailing bytes": layer += [UInt8](repeating: 7, count: 5000)
        case "another encoder": layer.replaceSubrange(10..<10, with: [0, 0, 0, 0xff, 0xff])
        case "changed later on":
            // Every level makes the same of noise, and the header names another one.
            layer = TestLayer.gzip(randomBytes(2_200_000, seed: 7) + tar, .go(level: 9))
            layer[8] = 0
        case "damaged": layer[10] = 7
        case "zstd": layer.replaceSubrange(..<4, with: [0x28, 0xb5, 0x2f, 0xfd])
        case "ends early": layer.removeLast(layer.count / 2)
        default: layer = TestLayer.gzip([UInt8](repeating: 0, count: 12 << 20), .go(level: 1))
        }
        let directory = TestDirectory()
        let store = try await directory.open { $0.smallObjectLimit = 1024 }
        let digest = try await store.publish(layer)
        let settled = try await store.indexChunks(digest)
        #expect(settled == indexingOutcome)
        let outcome = try await store.deduplicate(digest)
        guard case .refused(.irreproducible) = outcome else {
            Issue.record("\(outcome)")
            return
        }
        #expect(try await store.location(digest) == .file)
        #expect(try await store.bytes(digest) == layer)
        await store.close()
    }

    @Test func deduplicatesOnlyColdRelatedLayers() async throws {
        let directory = TestDirectory()
        let time = TestClock()
        let store = try await directory.open(clock: time.clock) {
            ($0.deduplicateAfter, $0.smallObjectLimit) = (.seconds(1000), 1024)
        }
        let layers = TestLayer.builds(3, files: 40, changed: 2, seed: 21).map { TestLayer.gzip($0) }
        let alone = try await store.publish(
            TestLayer.gzip(TestLayer.builds(1, files: 20, changed: 0, seed: 22)[0]))
        let old = try await [store.publish(layers[0]), store.publish(layers[1])]
        await store.keepUp()
        time.advance(.seconds(1001))
        let new = try await store.publish(layers[2])
        await store.keepUp()
        await store.keepUp()
        var locations: [BlobLocation?] = []
        for digest in old + [alone, new] { locations.append(try await store.location(digest)) }
        #expect(locations == [.recipe, .recipe, .file, .file])

        // The files of the next build are still found in them.
        let recipe = try #require(try await store.portableRecipe(of: new))
        #expect(try await store.evict(new))
        #expect(try await store.closestLayer(to: recipe) == old[1])
        await store.close()
    }

    @Test func recipeRoundTripsAndDetectsCorruption() async throws {
        let directory = TestDirectory()
        let store = try await directory.open { $0.smallObjectLimit = 1024 }
        let digest = try await store.publish(
            TestLayer.gzip(TestLayer.builds(1, files: 9, changed: 0, seed: 3)[0]))
        let recipe = try #require(try await store.portableRecipe(of: digest))
        await store.close()
        let encoded = recipe.encoded()
        #expect(encoded[4] == 2)
        #expect(try Recipe(decoding: encoded) == recipe)
        for count in stride(from: 0, to: encoded.count, by: 97) {
            #expect(throws: RecipeError.self) { try Recipe(decoding: Array(encoded.prefix(count))) }
        }
        var changed = encoded
        changed[encoded.count / 2] ^= 1
        #expect(throws: RecipeError.checksum) { try Recipe(decoding: changed) }
    }

    @Test func formatStaysCompatibleUntilALayerIsDeduplicated() async throws {
        let directory = TestDirectory()
        let store = try await directory.open { $0.smallObjectLimit = 1024 }
        func version() async throws -> Int64? {
            try await store.index.readers.read { try $0.first("PRAGMA user_version") { $0.integer(0) } }
        }
        #expect(try await version() == 5)
        let digest = try await store.publish(TestLayer.gzip(TestLayer.tar([Self.file])))
        _ = try await store.deduplicate(digest)
        #expect(try await version() == 6)
        await store.close()
    }
}

/// The disk space for the gzip layers in EDGENODE_LAYERS: builds of one image, in the order of their names.
@Suite("LayerMeasurement")
struct LayerMeasurement {
    private static let folder = ProcessInfo.processInfo.environment["EDGENODE_LAYERS"]

    @Test("Table of the layers in EDGENODE_LAYERS", .enabled(if: folder != nil))
    func table() async throws {
        let folder = try #require(Self.folder)
        let directory = TestDirectory()
        let store = try await directory.open()
        print("| layer | compressed, KB | all so far on disk, of their layers |")
        print("|---|---|---|")
        var whole: Int64 = 0
        for name in try FileManager.default.contentsOfDirectory(atPath: folder).sorted() {
            let layer = [UInt8](try Data(contentsOf: URL(fileURLWithPath: folder + "/" + name)))
            let digest = try await store.publish(layer)
            _ = try await store.deduplicate(digest)
            #expect(try await store.bytes(digest) == layer)
            whole += Int64(layer.count)
            let share = Double(store.usedBytes) / Double(whole)
            print("| \(name) | \(layer.count / 1000) | \((share * 100).rounded() / 100) |")
        }
        await store.close()
    }
}
