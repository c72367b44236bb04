import Deflate
import Foundation
import Support
import Testing

@testable import LayerDelta
@testable import StoreTestSupport
@testable import ZstdRebuild

@Suite("Bad deltas are rejected")
struct BadDeltaTests {
    private static let text = Samples.changed(DeltaCheck.base, added: 40)

    /// Small layers that together use every kind of piece.
    private static func layers() throws -> [[UInt8]] {
        [
            Samples.gzip(text), Samples.gzip(text, .pgzip(level: 5, .old)),
            Samples.gzip(text, .klauspost(level: 9, .new)),
            try Samples.filter(text, "gzip -n1"), try Samples.filter(text, "zstd -q"),
            Samples.zip([text], time: 1) + Samples.debugSection(text),
        ]
    }

    /// Inputs for `DeltaCheck`. With `EDGENODE_WRITE_CORPUS=1`, they replace the fuzzer's corpus.
    private static func seeds() async throws -> [[UInt8]] {
        var seeds: [[UInt8]] = []
        for layer in try layers() {
            seeds.append([DeltaCheck.Kind.layer.rawValue] + layer)
            seeds.append(
                try await [DeltaCheck.Kind.delta.rawValue]
                    + DeltaCheck.delta(of: layer, from: [DeltaCheck.base]))
        }
        let long = Array(repeatElement(text, count: 200).joined())
        for encoder in [
            StreamEncoder.go(level: 1), .go(level: 2), .go(level: 6), .zlib(level: 6),
            .klauspost(level: 6, .new), .klauspost(level: 9, .new),
        ] {
            for bytes in [text, long] {
                var (finder, writer) = (RunFinder(), WireWriter())
                let runs = encoder.stream(of: bytes).withUnsafeBufferPointer { packed in
                    bytes.withUnsafeBufferPointer { finder.runs(of: packed, $0) }
                }
                try #require(runs?.last).write(to: &writer)
                seeds.append([DeltaCheck.Kind.run.rawValue] + writer.bytes)
            }
        }
        let frame = try Samples.filter(text, "zstd -q -1")
        for stream in [frame + [0], try Samples.filter(text, "zstd -q -13")] {
            let reader = try Zstd.reader(of: MemoryBlobSource(stream))
            var (coder, writer, content, count) = (RunCoder(.goDefault), WireWriter(), [UInt8](), 0)
            while let element = try reader.next(), try coder.encode(element) {
                (content, count) = (content + element.content, count + 1)
            }
            coder.finishRun(length: content.count, elementCount: count).write(to: &writer)
            seeds.append([DeltaCheck.Kind.zstdRun.rawValue] + writer.bytes + content)
            seeds.append([DeltaCheck.Kind.layer.rawValue] + stream)
        }
        seeds += try await chunkSeeds()
        if ProcessInfo.processInfo.environment["EDGENODE_WRITE_CORPUS"] == "1" {
            for (number, seed) in seeds.enumerated() {
                try Data(seed).write(to: Samples.tests.appendingPathComponent("Corpus/delta/\(number)"))
            }
        }
        return seeds
    }

    private static func chunkSeeds() async throws -> [[UInt8]] {
        let calls = try await ChunkCheck.exchange(ChunkCheck.target, bases: [ChunkCheck.base]).calls
        var replies = WireWriter()
        for call in calls { replies.writeBlock(call.reply) }
        let requests = try await calls.map(\.request) + [ChunkCheck.summary(of: ChunkCheck.target).encoded]
        let tarHeader = [UInt8](repeating: 0x31, count: 257) + "ustar".utf8 + text[..<300]
        let directoryEntry: [UInt8] = [0x50, 0x4b, 1, 2] + repeatElement(0, count: 42)
        let layers = [
            Samples.gzip(Samples.zip([text], time: 1)),
            tarHeader + tarHeader + directoryEntry + directoryEntry,
        ]
        return [[DeltaCheck.Kind.chunkReplies.rawValue] + replies.bytes]
            + requests.map { [DeltaCheck.Kind.chunkRequest.rawValue] + $0 }
            + layers.map { [DeltaCheck.Kind.chunkedLayer.rawValue] + $0 }
    }

    @Test func mutatedInputsNeverYieldAWrongLayer() async throws {
        var random = SplitMix(seed: 38)
        for seed in try await Self.seeds() {
            try await DeltaCheck.run(seed)
            for _ in 0..<100 {
                var input = seed
                for _ in 0...Int.random(in: 0..<3, using: &random) {
                    input[Int.random(in: 1..<input.count, using: &random)] = UInt8.random(
                        in: 0...255, using: &random)
                }
                try await DeltaCheck.run(input)
            }
        }
    }

    @Test func aDifferentBaseIsNoticed() async throws {
        let delta = try await DeltaCheck.delta(of: Samples.gzip(Self.text), from: [DeltaCheck.base])
        await #expect(throws: DeltaError.wrongSubject) { try await DeltaCheck.apply(delta, to: [Self.text]) }
    }

    @Test func validChecksumsDoNotReplaceTheDigest() async throws {
        var delta: [UInt8] = []
        try await DeltaEncoder(
            Digest(of: [1]), MemoryBlobSource(Self.text), bases: [], effort: .normal, format: .newest,
            DeltaCheck.resources()
        )
        .run { delta += $0.encoded }
        await #expect(throws: DeltaError.mismatch(at: 0)) { try await DeltaCheck.apply(delta, to: []) }
    }

    @Test func emptyZstdBlocksCountAsWork() async throws {
        let run = ZstdRun(
            length: 0, profile: .goDefault, elementCount: ZstdRun.elementLimit, layout: [], corrections: [])
        var pack = WireWriter()
        try [Piece](repeating: .zstdRun(run), count: 100).write(to: &pack)
        let header = DeltaHeader(
            format: .v2, target: Digest(of: [1]), size: 1, bases: [], isOpaque: false, checksums: [0])
        let delta = [header.frame, DeltaFrame(.pack, pack.bytes), DeltaFrame(.end, [])].flatMap(\.encoded)
        await #expect(throws: DeltaError.tooLarge) { try await DeltaCheck.apply(delta, to: []) }
    }

    @Test(arguments: [false, true])
    func unusedDataTakesBoundedMemoryAndTime(isSkipped: Bool) async throws {
        let zeros = [UInt8](repeating: 0, count: Diff.lengthLimit)
        var (data, pack) = (WireWriter(), WireWriter())
        try [Piece.copy(zeros.count)].write(to: &data)
        data.writeNumber(zeros.count)
        for section in [[], [], [], zeros] { try Zstd.write(section, level: 1, to: &data) }
        try [Piece.skip(zeros.count)].write(to: &pack)
        let header = DeltaHeader(
            format: .v1, target: Digest(of: [1]), size: 1, bases: [], isOpaque: false, checksums: [0])
        let step =
            DeltaFrame(.data, data.bytes).encoded + (isSkipped ? DeltaFrame(.pack, pack.bytes).encoded : [])
        await #expect(throws: DeltaError.tooLarge) {
            try await DeltaCheck.apply(
                header.frame.encoded + repeatElement(step, count: 1000).joined(), to: [])
        }
    }

    @Test func aFullDiskIsReported() async throws {
        let encoder = DeltaEncoder(
            Digest(of: Self.text), MemoryBlobSource(Self.text), bases: DeltaCheck.layers([DeltaCheck.base]),
            effort: .normal, format: .newest, try DeltaCheck.resources(hasSpace: false))
        await #expect(throws: DeltaError.noSpace) { try await encoder.run { _ in } }
    }

    @Test(arguments: [
        "repeats", "chunked", "zstd-1", "zstd-3", "zstd-9", "zstd-19", "zstd-better-1.15", "zstd-better-1.18",
    ])
    func formatTwoStaysReadable(name: String) async throws {
        let folder = Samples.tests.appendingPathComponent("Data/releases/layer-delta-2")
        let files = try ["\(name).delta", "base.zst"].map {
            Array(try Data(contentsOf: folder.appendingPathComponent($0)))
        }
        let (target, layer) = try await DeltaCheck.apply(files[0], to: [files[1]])
        #expect(Digest(of: layer) == target)
    }

    @Test func formatOneStaysReadable() async throws {
        func file(_ name: String) throws -> [UInt8] {
            Array(
                try Data(
                    contentsOf: Samples.tests.appendingPathComponent("Data/releases/layer-delta/\(name)")))
        }
        let (target, layer) = try await DeltaCheck.apply(file("delta"), to: [file("base.gz")])
        #expect(Digest(of: layer) == target)
        #expect("\(target)\n" == String(decoding: try file("target.txt"), as: UTF8.self))
    }
}
