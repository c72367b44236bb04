import Deflate
import Foundation
import Support
import Testing

@testable import LayerDelta
@testable import StoreTestSupport

@Suite("A receiver rebuilds a layer from its own chunks and the missing ones")
struct ChunkExchangeTests {
    private static let old = SampleBytes.make(seed: 1, count: 1_000_000)
    private static let new = edited(old)
    /// Has three parts.
    private static let large = randomBytes(5_000_000, seed: 3)

    /// Replaces 100 bytes by 120 others in three places.
    private static func edited(_ bytes: [UInt8]) -> [UInt8] {
        (1...3).reduce(into: bytes) { bytes, number in
            let start = bytes.count * number / 4
            bytes.replaceSubrange(start..<start + 100, with: randomBytes(120, seed: UInt64(100 + number)))
        }
    }

    /// Returns the bytes of all requests and replies as a share of the layer.
    private func share(of target: [UInt8], from bases: [UInt8]..., width: Int = 3) async throws -> Double {
        let exchange = try await ChunkCheck.exchange(target, bases: bases, width: width)
        #expect(exchange.error == nil)
        #expect(Digest(of: exchange.bytes) == Digest(of: target))
        #expect(exchange.calls.allSatisfy { $0.request.count <= ChunkSender.requestLimit })
        return Double(exchange.cost) / Double(target.count)
    }

    @Test(arguments: [
        StreamEncoder.go(level: 6), .zlib(level: 9), .klauspost(level: 6, .new), .pgzip(level: 5, .old),
    ])
    func fewBytesCrossForLibraryEncoders(encoder: StreamEncoder) async throws {
        #expect(try await share(of: Samples.gzip(Self.new, encoder), from: Samples.gzip(Self.old)) < 0.03)
    }

    @Test(arguments: ["cat", "gzip", "pigz", "zstd -q"])
    func fewBytesCrossForCommandLineCompressors(command: String) async throws {
        let (old, new) = (try Samples.filter(Self.old, command), try Samples.filter(Self.new, command))
        #expect(try await share(of: new, from: old) < 0.04)
    }

    @Test func chunksAreFoundInsideArchivesAndInAnyBase() async throws {
        func files(_ bytes: [UInt8]) -> [[UInt8]] {
            stride(from: 0, to: bytes.count, by: 20_000).map { Array(bytes[$0...].prefix(20_000)) }
        }
        let (first, second) = (Array(Self.old[..<500_000]), Array(Self.old[500_000...]))
        let target = Samples.gzip(
            Samples.zip(files(first), time: 2) + Samples.debugSection(Self.edited(second)))
        #expect(
            try await share(of: target, from: Samples.zip(files(first), time: 1), Samples.gzip(second)) < 0.04
        )
    }

    @Test func theTimeOfABuildDoesNotChangeTheChunksOfATarFile() async throws {
        func tar(time: Int) throws -> [UInt8] {
            try Samples.filter(
                Array(Self.large[..<400_000]),
                "(mkdir \"$0.d\" && cd \"$0.d\" && split -b 1000 && tar -c --sort=name --mtime=@\(time) . "
                    + "&& rm -r \"$0.d\")")
        }
        #expect(try await share(of: tar(time: 1_710_000_000), from: tar(time: 1_700_000_000)) < 0.005)
    }

    @Test func theVersionInAModulesPathsChangesOnlyItsFirstHeader() throws {
        func zip(_ version: String) -> [UInt8] {
            (0..<50).flatMap { number in
                let name = Array("example.test/m@\(version)/file\(number).go".utf8)
                let fields = [UInt8](repeating: 0, count: 22) + [UInt8(name.count), 0, 0, 0]
                return [0x50, 0x4b, 3, 4] + fields + name + randomBytes(100, seed: UInt64(number))
            }
        }
        let (old, new) = (HeaderFilter.apply(to: zip("v1.9.0")), HeaderFilter.apply(to: zip("v1.10.0")))
        #expect(old.suffix(old.count - 100) == new.suffix(old.count - 100))
        #expect(try HeaderFilter.restore(new, limit: 1 << 20) == zip("v1.10.0"))
    }

    @Test func anyHolderAnswersAnyRequest() async throws {
        let target = Samples.gzip(Self.edited(Self.large))
        let first = try ChunkCheck.sender(of: target)
        let recipe = try await first.finished()
        #expect(recipe != nil)
        let holders = [first, try ChunkCheck.sender(of: target, recipe: recipe)]
        let turn = Watched(0)
        let exchange = try await ChunkCheck.receive(target, bases: [Self.large]) { request in
            let number = turn.update { turn in
                turn += 1
                return turn % holders.count
            }
            return try await holders[number].reply(to: request, effort: .normal, within: .milliseconds(20))
        }
        #expect(Digest(of: exchange.bytes) == Digest(of: target))
        #expect(exchange.cost < 30_000)
    }

    @Test func anInterruptedDownloadIsABaseForTheRest() async throws {
        let target = Samples.gzip(Self.large)
        #expect(try await share(of: target, from: Array(target[..<4_500_000])) < 0.2)
    }

    @Test func bytesThatALayerRepeatsCrossOnce() async throws {
        let half = Array(Self.large[..<3_500_000])
        #expect(try await share(of: half + half, width: 1) < 0.52)
    }

    @Test func unrelatedNoiseCostsLittleMoreThanItsSize() async throws {
        #expect(try await share(of: Samples.gzip(Self.large), from: Self.old) < 1.005)
    }

    @Test func theReceiverStopsIfTheOriginalCompressionIsBetter() async throws {
        let target = try Samples.filter(Self.old, "zstd -q -19")
        let exchange = try await ChunkCheck.exchange(target, bases: [])
        #expect(exchange.error as? DeltaError == .noSaving)
        #expect(exchange.cost < target.count / 100)
    }

    @Test func aCollisionOfShortHashesIsRepairedWithFullOnes() async throws {
        let (sender, isFirst) = (try ChunkCheck.sender(of: ChunkCheck.target), Watched(true))
        let exchange = try await ChunkCheck.receive(ChunkCheck.target, bases: [ChunkCheck.base]) { request in
            let reply = try await sender.reply(to: request, effort: .normal, within: .seconds(600))
            guard case .groups(let width) = try ChunkRequest(parsing: request).question,
                isFirst.update({ Swift.exchange(&$0, with: false) })
            else { return reply }
            var (reader, writer) = (WireReader(reply.dropFirst()), WireWriter())
            var list = try PartList(width: width, from: &reader)
            list.groups.swapAt(list.groups.count - 1, list.groups.count - 2)
            list.write(width: width, to: &writer)
            return reply.prefix(1) + writer.bytes
        }
        #expect(exchange.bytes == ChunkCheck.target)
        #expect(exchange.calls.count > 3)
    }

    @Test(.timeLimit(.minutes(5))) func aListThatAnnouncesNoPartIsAnError() async throws {
        let sender = try ChunkCheck.sender(of: ChunkCheck.target)
        let exchange = try await ChunkCheck.receive(ChunkCheck.target, bases: []) {
            // The status, the flags and the count of parts.
            [0, 0, 0] + (try await sender.reply(to: $0, effort: .normal, within: .seconds(600))).dropFirst(3)
        }
        #expect(exchange.error as? WireError == .malformed("a list does not count its own part"))
    }

    @Test func aHolderOfOtherBytesIsNoticed() async throws {
        let liar = ChunkSender(
            Digest(of: ChunkCheck.target), MemoryBlobSource(ChunkCheck.target.reversed()),
            try DeltaCheck.resources())
        let exchange = try await ChunkCheck.receive(ChunkCheck.target, bases: []) {
            try await liar.reply(to: $0, effort: .normal, within: .seconds(600))
        }
        #expect(exchange.error as? DeltaError == .mismatch(at: 0))
        #expect(exchange.bytes.isEmpty)
    }

    @Test func aSenderRefusesAnotherVariantAndReportsAFullDisk() async throws {
        func ask(_ sender: ChunkSender, variant: UInt32) async throws -> [UInt8] {
            let request = ChunkRequest(variant: variant, part: 0, question: .groups(width: 5))
            return try await sender.reply(to: request.encoded, effort: .normal, within: .seconds(600))
        }
        let full = ChunkSender(
            Digest(of: [1]), MemoryBlobSource([1]), try DeltaCheck.resources(hasSpace: false))
        await #expect(throws: DeltaError.wrongSubject) { try await ask(full, variant: 1) }
        await #expect(throws: DeltaError.noSpace) { try await ask(full, variant: ChunkSummary.ownVariant) }
    }

    @Test func theLargestRequestAndSummaryKeepTheirLimits() throws {
        let groups = (0..<PartList.chunkLimit / ChunkTree.groupSizes.lowerBound).map { $0 % 2 == 0 }
        let nodes = (0..<ChunkRequest.nodeLimit).map { $0 % 2 == 0 }
        let request = ChunkRequest(
            variant: 1, part: PartList.partLimit,
            question: .bytes(limit: ChunkSender.replyLimit, split: groups, missing: nodes))
        #expect(request.encoded.count <= ChunkSender.requestLimit)
        #expect(try ChunkRequest(parsing: request.encoded).encoded == request.encoded)
        let sketch = LayerSketch(samples: (0..<2047).map { $0 << 21 + $0 }, ceiling: .max)
        let summary = ChunkSummary(sketch: sketch, storeChunks: Array(0..<100), size: 1 << 40)
        #expect(summary.encoded.count <= ChunkSummary.sizeLimit)
        #expect(try ChunkSummary(parsing: summary.encoded).sketch.samples == Array(sketch.samples[..<1024]))
    }

    @Test func formatOneStaysReadable() async throws {
        func file(_ name: String) throws -> [UInt8] {
            Array(
                try Data(
                    contentsOf: Samples.tests.appendingPathComponent("Data/releases/chunk-exchange/\(name)")))
        }
        let (target, summary) = (try file("target.gz"), try ChunkSummary(parsing: file("summary")))
        #expect(try await ChunkCheck.summary(of: target).sketch.samples == summary.sketch.samples)
        #expect(
            try await ChunkCheck.replay(file("replies"), of: target, base: file("base.gz")).bytes == target)
        var requests = WireReader(try file("requests"))
        while !requests.isAtEnd {
            let request = Array(try requests.readBlock(limit: ChunkSender.requestLimit))
            #expect(try ChunkRequest(parsing: request).encoded == request)
        }
    }
}
