import Support
import Testing

@testable import ChunkStore
@testable import Deflate
@testable import StoreTestSupport

@Suite("Recipe codec")
struct RecipeCodecTests {
    @Test(arguments: [true, false])
    func everySegmentKindRoundTrips(byNumber: Bool) throws {
        let recipe = try Self.sample(byNumber: byNumber)
        #expect(try Recipe(decoding: recipe.encoded()) == recipe)
    }

    @Test func consecutiveChunksTakeThreeBytesEach() throws {
        let chunks = (0..<1000).map { ChunkReference(name: .number(900_000 + Int64($0)), length: 20_000) }
        let recipe = try Recipe(
            blob: Digest(of: [1]), size: 20_000_000, chunks: chunks, entries: [],
            segments: [.chunks(count: 1000)])
        #expect(recipe.encoded().count < 200)
    }

    @Test func rejectsANewerFormat() throws {
        var bytes = try Self.sample(byNumber: true).encoded()
        bytes[4] = 4
        #expect(throws: RecipeError.newerVersion(found: 4, supported: 3)) { try Recipe(decoding: bytes) }
        #expect(throws: RecipeError.notARecipe) { try Recipe(decoding: [1, 2, 3]) }
        #expect(throws: RecipeError.notARecipe) { try Recipe(decoding: []) }
        #expect(throws: RecipeError.truncated(at: 4)) { try Recipe(decoding: Array(bytes.prefix(4))) }
    }

    @Test func rejectsUnknownSegmentAndChunkEncodings() throws {
        // One chunk (naming, number, length), no entries, one segment.
        let good: [UInt8] = [1, 1, 2, 5, 0, 1, 2, 1]
        #expect(try Recipe(decoding: Self.envelope(good, size: 5)).chunks.count == 1)
        var segment = good
        segment[6] = 77
        #expect(throws: RecipeError.unknownSegment(kind: 77)) {
            try Recipe(decoding: Self.envelope(segment, size: 5))
        }
        var naming = good
        naming[1] = 9
        #expect(throws: RecipeError.unknownChunkNaming(9)) {
            try Recipe(decoding: Self.envelope(naming, size: 5))
        }
    }

    @Test(
        arguments: [
            [0xff, 0xff, 0xff, 0xff, 0x0f],  // 2^32 chunks
            [0x00, 0xff, 0xff, 0xff, 0xff, 0x0f],  // 2^32 zip entries
            [0x00, 0x00, 0xff, 0xff, 0xff, 0xff, 0x0f],  // 2^32 segments
            [0x00, 0x00, 0x01, 0x01, 0xff, 0xff, 0xff, 0xff, 0x0f],  // a stored extent of 2^32 bytes
            [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],  // a number of 70 bits
            [0x80, 0x00, 0x00],  // a number with a needless byte
            [0x01, 0x01, 0x02, 0x00, 0x00, 0x01, 0x02, 0x01],  // a chunk of no bytes
            [0x01, 0x01, 0x01, 0x05, 0x00, 0x01, 0x02, 0x01],  // a negative chunk number
            [0x01, 0x01, 0x02, 0x05, 0x00, 0x01, 0x02, 0x02],  // two chunks where there is one
            [0x01, 0x01, 0x02, 0x05, 0x00, 0x00],  // a chunk that no segment uses
        ] as [[UInt8]])
    func rejectsOversizedCountsBeforeAllocating(body: [UInt8]) throws {
        #expect(throws: RecipeError.self) { try Recipe(decoding: Self.envelope(body, size: 5)) }
    }

    @Test func rejectsLayerShorterThanItsFraming() {
        // Five stored bytes, then the encoder, a header of ten bytes and a trailer of eight.
        var body: [UInt8] = [0, 0, 1, 1, 5, 9, 8, 7, 6, 5, 1, 6, 10]
        body += [UInt8](repeating: 0, count: 10) + [8] + [UInt8](repeating: 0, count: 8) + [5, 0]
        #expect(
            throws: RecipeError.malformed(
                "the compression metadata does not describe the start of the compressed data")
        ) {
            try Recipe(decoding: Self.envelope(body, size: 5, version: 2))
        }
    }

    /// Whether a recipe that the store itself reads is refused from another node.
    private func isRefused(_ recipe: Recipe) throws -> Bool {
        #expect(try Recipe(decoding: recipe.encoded()) == recipe)
        return (try? Recipe(decoding: recipe.encoded(), of: (recipe.blob, recipe.size))) == nil
    }

    @Test func limitsCheckpointsInPeerRecipes() throws {
        for size in [1, 100] as [Int64] {
            let open = size << 20
            var inner = CompressionParameters(
                encoder: .zlib(level: 6), header: [0x78, 0x9c], trailer: [0, 0, 0, 0],
                uncompressedLength: open)
            inner.marks = (0..<size * 8).map { number in
                var mark = DeflateCheckpoint()
                mark.uncompressed = number << 17
                return CompressedCheckpoint(mark: mark, packed: 2 + number)
            }
            var compression = CompressionParameters(
                encoder: .zlib(level: 6), header: [1], trailer: [], uncompressedLength: 1 << 20)
            compression.marks = [CompressedCheckpoint(mark: DeflateCheckpoint(), packed: 1)]
            compression.inner = [InnerStream(ExpandedRange(packed: 0..<1 << 20, expanded: 0..<open), inner)]
            let chunks = (0..<size).map {
                ChunkReference(name: .id(ChunkID(of: [UInt8($0)])), length: 1 << 20)
            }
            let layer = try Recipe(
                blob: Digest(of: [1]), size: 9000, chunks: chunks, entries: [],
                segments: [.chunks(count: chunks.count)], compression: compression)
            #expect(try isRefused(layer) == (size > 1))
        }
    }

    @Test func rejectsPeerRecipesThatAmplifyMemory() throws {
        for count in [1, 50] {
            let stored = [Recipe.Segment](repeating: .stored([7]), count: count)
            let uncompressed = try Recipe(
                blob: Digest(of: [1]), size: Int64(count), chunks: [], entries: [], segments: stored)
            #expect(try isRefused(uncompressed) == (count > 1))

            var compression = CompressionParameters(
                encoder: .zlib(level: 6), header: [1], trailer: [], uncompressedLength: 1 << 20)
            compression.marks = (0..<Int64(count)).map { number in
                var mark = DeflateCheckpoint()
                mark.uncompressed = number * 1000
                return CompressedCheckpoint(mark: mark, packed: 1 + number)
            }
            let layer = try Recipe(
                blob: Digest(of: [1]), size: 9000, chunks: [], entries: [],
                segments: [.stored([UInt8](repeating: 0, count: 1 << 20))], compression: compression)
            #expect(try isRefused(layer) == (count > 1))
        }
    }

    @Test func rejectsImpossibleLZ4Size() {
        var bytes = Array("eRcp".utf8) + [1, 1] + Digest(of: [1]).bytes + [5]
        bytes += [0x80, 0x80, 0x80, 0x20, 3, 1, 2, 3]  // 64 MiB out of three bytes
        bytes += Digest(of: bytes).bytes.prefix(8)
        #expect(throws: RecipeError.self) { try Recipe(decoding: bytes) }
    }

    @Test func bitFlipsAreDetectedAndNeverCrash() throws {
        let bytes = try Self.sample(byNumber: true).encoded()
        var random = SplitMix(seed: 7)
        for position in bytes.indices {
            var flipped = bytes
            flipped[position] ^= 1 << UInt8.random(in: 0..<8, using: &random)
            #expect(throws: RecipeError.self) { try Recipe(decoding: flipped) }
        }
        let body = try Self.bodies()
        var accepted = 0
        for round in 0..<20_000 {
            var mutated = body[round % body.count]
            for _ in 0...Int.random(in: 0..<4, using: &random) {
                let at = Int.random(in: mutated.indices, using: &random)
                mutated[at] = UInt8.random(in: 0...255, using: &random)
            }
            if let recipe = try? Recipe(decoding: Self.envelope(mutated, size: 5)) {
                accepted += 1
                #expect(recipe.size == 5)
            }
        }
        #expect(accepted > 0, "the mutations never got past the envelope")
    }

    @Test func partSizesMustMatchBlobSize() {
        #expect(throws: RecipeError.self) {
            try Recipe(
                blob: Digest(of: [1]), size: 4, chunks: [], entries: [], segments: [.stored([1, 2, 3])])
        }
    }

    /// Bodies that decode for a blob of five bytes.
    private static func bodies() throws -> [[UInt8]] {
        [[1, 1, 2, 5, 0, 1, 2, 1], [0, 0, 1, 1, 5, 9, 8, 7, 6, 5], [2, 1, 2, 6, 2, 3, 0, 2, 2, 1, 2, 1]]
    }

    /// An encoded recipe around an unpacked body, with a right checksum.
    private static func envelope(_ body: [UInt8], size: UInt8, version: UInt8 = 1) -> [UInt8] {
        var bytes = Array("eRcp".utf8) + [version, 1] + Digest(of: [1]).bytes + [size]
        bytes += [UInt8(body.count), 0] + body
        return bytes + Digest(of: bytes).bytes.prefix(8)
    }

    static func sample(byNumber: Bool) throws -> Recipe {
        func name(_ value: Int) -> ChunkName {
            byNumber ? .number(Int64(value)) : .id(ChunkID(of: [UInt8(value)]))
        }
        let chunks = [(9, 700), (10, 1 << 20), (3, 40), (11, 1)].map {
            ChunkReference(name: name($0.0), length: $0.1)
        }
        let entries = [
            ZipEntryHeader(
                name: Array("m@v1.0.0/a.go".utf8), crc32: 0xdead_beef, uncompressedSize: 5000, utf8: false,
                data: .chunks(count: 2)),
            ZipEntryHeader(
                name: Array("m@v1.0.0/ä.go".utf8), crc32: 7, uncompressedSize: 3, utf8: true,
                data: .stored([1, 0, 0, 0xff, 0xff])),
            ZipEntryHeader(
                name: Array("m@v1.0.0/b.go".utf8), crc32: 1, uncompressedSize: 9, utf8: false,
                data: .chunks(count: 1)),
        ]
        let segments: [Recipe.Segment] = [
            .zipEntries(count: 2), .stored([4, 5, 6]), .zipEntries(count: 1), .chunks(count: 1),
            .zipDirectory,
        ]
        let layout = try RecipeLayout(chunks: chunks, entries: entries, segments: segments)
        return try Recipe(
            blob: Digest(.sha512, of: [1, 2]), size: layout.size, chunks: chunks, entries: entries,
            segments: segments)
    }
}
