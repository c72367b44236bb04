import Deflate
import Support
import Synchronization
import Testing

@testable import LayerDelta
@testable import StoreTestSupport

@Suite("Deltas reuse earlier data and earlier work")
struct DeltaReuseTests {
    private final class CountingSource: BlobSource {
        let bytes: MemoryBlobSource
        let reads = Mutex(0)

        init(_ bytes: [UInt8]) { self.bytes = MemoryBlobSource(bytes) }

        var size: Int64 { bytes.size }

        func read(_ range: Range<Int64>) throws -> [UInt8] {
            reads.withLock { $0 += 1 }
            return try bytes.read(range)
        }
    }

    private static let old = SampleBytes.make(seed: 1, count: 3_000_000)

    private func encode(_ target: [UInt8], from bases: [BaseLayer], recipe: [UInt8]? = nil) async throws -> (
        delta: [UInt8], recipe: [UInt8]?
    ) {
        var delta: [UInt8] = []
        let recipe = try await DeltaEncoder(
            Digest(of: target), MemoryBlobSource(target), bases: bases, effort: .normal, format: .v2,
            DeltaCheck.resources()
        ).run(recipe: recipe) { delta += $0.encoded }
        return (delta, recipe)
    }

    @Test(arguments: DeltaFormat.allCases)
    func repeatedDataIsSentOnceSinceVersionTwo(format: DeltaFormat) async throws {
        let weights = randomBytes(2_000_000, seed: 5)
        let target = weights + Self.old + Samples.changed(weights)
        let delta = try await DeltaCheck.delta(of: target, from: [Self.old], format: format)
        #expect(try await DeltaCheck.apply(delta, to: [Self.old]).bytes == target)
        #expect((delta.count < 2_020_000) == (format >= .v2))
    }

    @Test func theHistoryWrapsAround() throws {
        let space = try DeltaCheck.resources().space
        var finder = RepeatFinder(try SectionHistory(in: space, capacity: 25_000), blobSize: 0)
        var history = try SectionHistory(in: space, capacity: 25_000)
        var repeated: [Bool] = []
        for seed: UInt64 in [1, 2, 3, 3, 1] {
            let section = randomBytes(10_000, seed: seed)
            let packed = try finder.pack(section, kind: 3)
            var writer = WireWriter()
            try packed.write(level: 1, to: &writer)
            var reader = WireReader(writer.bytes)
            let read = try history.readSection(from: &reader, kind: 3, limit: section.count)
            #expect(read == section)
            repeated.append(packed.rest.isEmpty)
        }
        #expect(repeated == [false, false, false, true, false])
    }

    /// Each repeat is the number of bytes before it, its length and its distance.
    @Test(arguments: [[0, 10, 101], [0, 10, 9], [0, 51, 100], [1, 10, 100], [0, 10]] as [[UInt8]])
    func anInvalidRepeatIsRejected(repeats: [UInt8]) throws {
        var (history, writer) = (try SectionHistory(in: DeltaCheck.resources().space), WireWriter())
        try history.append(randomBytes(100, seed: 1), rest: [], kind: 3)
        try PackedSection(repeats: repeats, rest: []).write(level: 1, to: &writer)
        var reader = WireReader(writer.bytes)
        #expect(throws: WireError.self) { try history.readSection(from: &reader, kind: 3, limit: 50) }
    }

    @Test(arguments: ["cat", "gzip -1", "zstd -q"])
    func aRecipeDoesNotChangeTheDelta(command: String) async throws {
        let (target, bases) = (
            try Samples.filter(Samples.changed(Self.old), command), DeltaCheck.layers([Self.old])
        )
        let first = try await encode(target, from: bases)
        let recipe = try #require(first.recipe)
        let foreign = try await encode([1], from: []).recipe
        for given in [recipe, Array(recipe.dropLast()), foreign] {
            let again = try await encode(target, from: bases, recipe: given)
            #expect(again.delta == first.delta)
            #expect(again.recipe == (given == recipe ? nil : recipe))
        }
    }

    @Test func aPreparedBaseIsNotReadAgain() async throws {
        let source = CountingSource(Self.old)
        let base = BaseLayer(Digest(of: Self.old), blob: source)
        await base.prepare(.v2, try DeltaCheck.resources())
        source.reads.withLock { $0 = 0 }
        let delta = try await encode(Samples.changed(Self.old), from: [base]).delta
        let reads = source.reads.withLock { $0 }
        #expect(delta.count < 20_000)
        #expect(reads == 0)
    }

    @Test func onlyVersionTwoAllowsManyBases() async throws {
        let bases = (0..<32).map { randomBytes(30_000, seed: UInt64($0)) }
        let target = Array(bases.reversed().joined())
        let delta = try await DeltaCheck.delta(of: target, from: bases)
        #expect(delta.count < 3000)
        #expect(try await DeltaCheck.apply(delta, to: bases).bytes == target)
        await #expect(throws: DeltaError.tooLarge) {
            try await DeltaCheck.delta(of: target, from: bases, format: .v1)
        }
    }
}
