import Testing

@testable import ChunkStore
@testable import Deflate
@testable import StoreTestSupport

/// As eStargz makes them, for clients that fetch files as they are opened.
@Suite("Layers of several gzip members")
struct MemberLayerTests {
    /// A member for each header and each file, and one with a field of its own at the end.
    private static func layer(
        _ encoder: StreamEncoder, _ counts: [Int] = [0, 700, 1_400_000, 90_000, 30, 250_000]
    ) -> (bytes: [UInt8], uncompressed: [UInt8]) {
        let files = counts.enumerated().map { number, count in
            TestLayer.File(
                name: "file\(number)", bytes: SampleBytes.make(seed: UInt64(number + 50), count: count))
        }
        let tar = TestLayer.tar(files)
        var (bytes, start) = ([UInt8](), 0)
        for file in files where !file.bytes.isEmpty {
            let header = start + 512
            let end = header + (file.bytes.count + 511) / 512 * 512
            for part in [start..<header, header..<end] { bytes += TestLayer.gzip(Array(tar[part]), encoder) }
            start = end
        }
        bytes += TestLayer.gzip(Array(tar[start...]), encoder)
        let footer: [UInt8] = [0x1f, 0x8b, 8, 4, 0, 0, 0, 0, 0, 255, 4, 0, 83, 71, 0, 0, 1, 0, 0, 255, 255]
        return (bytes + footer + [UInt8](repeating: 0, count: 8), tar)
    }

    @Test(arguments: [StreamEncoder.go(level: 9), .klauspost(level: 9, .new), .zlib(level: 6)])
    func readsEveryRangeAfterDeduplication(encoder: StreamEncoder) async throws {
        let directory = TestDirectory()
        let store = try await directory.open { $0.smallObjectLimit = 1024 }
        let (layer, uncompressed) = Self.layer(encoder)
        let digest = try await store.publish(layer)
        let outcome = try await store.deduplicate(digest)
        guard case .deduplicated = outcome else {
            Issue.record("\(outcome)")
            return
        }
        #expect(try await store.bytes(digest) == layer)
        try await store.expectRanges(of: digest, in: layer, upTo: 200_000)
        let recipe = try #require(try await store.portableRecipe(of: digest))
        #expect(try Recipe(decoding: recipe.encoded()) == recipe)
        #expect(recipe.compression?.uncompressedLength == Int64(uncompressed.count))
        await store.close()
    }

    @Test func readsAllMembersInReverseOrder() throws {
        let (layer, uncompressed) = Self.layer(.go(level: 1), [Int](repeating: 600, count: 600) + [2_500_000])
        let source = GzipSource(MemoryBlobSource(layer), header: Array(layer.prefix(10)))
        #expect(try source.ends().uncompressed == Int64(uncompressed.count))
        #expect(try source.read(0..<Int64(uncompressed.count)) == uncompressed)
    }

    @Test func rebuildsFromTheRecipeAlone() async throws {
        let directory = TestDirectory()
        let store = try await directory.open { $0.smallObjectLimit = 1024 }
        let (layer, uncompressed) = Self.layer(.go(level: 9))
        let digest = try await store.publish(layer)
        let recipe = try #require(try await store.portableRecipe(of: digest))
        let compression = try #require(try Recipe(decoding: recipe.encoded()).compression)
        await store.close()
        let recompressor = LayerRecompressor(compression)
        var bytes = compression.header
        while !recompressor.isDone {
            let needed = recompressor.needed
            recompressor.add(Array(uncompressed[Int(needed.lowerBound)..<Int(needed.upperBound)]))
            bytes += try #require(recompressor.next())
        }
        #expect(bytes + compression.trailer == layer)
    }
}
