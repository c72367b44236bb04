import Deflate
import LayerDelta
import Support
import Testing

@testable import StoreTestSupport

@Suite("A delta rebuilds its layer, and costs little more than what changed")
struct DeltaSizeTests {
    private static let old = SampleBytes.make(seed: 1, count: 5_000_000)
    private static let new = Samples.changed(old)

    /// Returns the size of the delta as a share of the layer.
    private func share(of target: [UInt8], from bases: [UInt8]..., effort: DeltaEncoder.Effort = .normal)
        async throws -> Double
    {
        let delta = try await DeltaCheck.delta(of: target, from: bases, effort: effort)
        #expect(try await DeltaCheck.apply(delta, to: bases).bytes == target)
        return Double(delta.count) / Double(max(1, target.count))
    }

    @Test(arguments: [
        StreamEncoder.go(level: 1), .go(level: 2), .go(level: 6), .go(level: 9), .zlib(level: 4),
        .zlib(level: 9),
        .klauspost(level: 1, .new), .klauspost(level: 6, .new), .klauspost(level: 9, .new),
        .pgzip(level: 5, .old),
        .pgzip(level: 6, .new),
    ])
    func deltaIsSmallForLibraryEncoders(encoder: StreamEncoder) async throws {
        #expect(try await share(of: Samples.gzip(Self.new, encoder), from: Samples.gzip(Self.old)) < 0.01)
    }

    /// The first run of such a layer does not identify its encoder.
    @Test(arguments: [StreamEncoder.go(level: 6), .go(level: 9), .pgzip(level: 5, .new), .zlib(level: 6)])
    func deltaIsSmallIfTheLayerStartsWithIncompressibleData(encoder: StreamEncoder) async throws {
        let (start, count) = (randomBytes(2_300_000, seed: 5), 1_500_000)
        let new = Samples.gzip(start + Self.new[..<count], encoder)
        #expect(try await share(of: new, from: Samples.gzip(start + Self.old[..<count], encoder)) < 0.005)
    }

    @Test(arguments: [
        "cat", "gzip -1", "gzip", "gzip -9", "pigz", "pigz -9", "zstd -q", "zstd -q -7 --single-thread",
        "zstd -qc \"$0\"",
    ])
    func deltaIsSmallForCommandLineCompressors(command: String) async throws {
        let (old, new) = (try Samples.filter(Self.old, command), try Samples.filter(Self.new, command))
        #expect(try await share(of: new, from: old) < 0.02)
    }

    @Test func dataThatMovedOrGrewIsFoundInAnyBase() async throws {
        let (first, second) = (Array(Self.old[..<2_000_000]), Array(Self.old[2_000_000...]))
        let target = Samples.gzip(Samples.changed(second, added: 400_000) + first)
        let cost =
            try await share(of: target, from: Samples.gzip(first), Samples.gzip(second))
            * Double(target.count)
        #expect(cost < 420_000)
    }

    @Test func shiftedAddressesCostLessThanAByteEach() async throws {
        let old = randomBytes(1 << 20, seed: 2)
        var new = old
        new.withUnsafeMutableBytes { bytes in
            for offset in stride(from: 0, to: bytes.count, by: 64) {
                bytes.storeBytes(
                    of: bytes.load(fromByteOffset: offset, as: UInt32.self) &+ 0x1f0, toByteOffset: offset,
                    as: UInt32.self)
            }
        }
        #expect(try await share(of: new, from: old) < 1.0 / 64)
    }

    @Test(arguments: [StreamEncoder.zlib(level: 6), .zlib(level: 9), .go(level: 5)])
    func deltaIsSmallForChangedJarEntries(encoder: StreamEncoder) async throws {
        let files = (0..<300).map { Array(Self.old[$0 * 8000..<($0 + 1) * 8000]) }
        let old = Samples.gzip(Samples.zip(files, time: 1, encoder))
        let new = Samples.gzip(Samples.zip(files.map { Samples.changed($0) }.reversed(), time: 2, encoder))
        // Each entry has a new checksum, size, name and position. Whole, it would cost 1,000 bytes.
        #expect(try await share(of: new, from: old) * Double(new.count) < 40 * Double(files.count))
    }

    @Test func deltaIsSmallForCompressedDebugSections() async throws {
        let (old, new) = (Samples.debugSection(Self.old), Samples.debugSection(Self.new))
        #expect(try await share(of: Samples.gzip(new), from: Samples.gzip(old)) < 0.01)
    }

    @Test func deltaIsSmallForManyGzipMembers() async throws {
        func members(_ bytes: [UInt8]) -> [UInt8] {
            stride(from: 0, to: bytes.count, by: 50_000).flatMap {
                Samples.gzip(Array(bytes[$0...].prefix(50_000)), .go(level: 9))
            }
        }
        #expect(try await share(of: members(Self.new), from: members(Self.old)) < 0.02)
    }

    @Test func anUnknownEncoderStillSharesUnchangedFrames() async throws {
        let frames = try [0, 1, 2].map {
            try Samples.filter(Array(Self.old[($0 << 20)...].prefix(1 << 20)), "zstd -q --long=27")
        }
        #expect(try await share(of: frames[0] + frames[1] + frames[2], from: frames[2] + frames[0]) < 0.4)
    }

    @Test(arguments: [DeltaEncoder.Effort.normal, .high])
    func anIncompressibleLayerHardlyGrows(effort: DeltaEncoder.Effort) async throws {
        let target = Samples.gzip(randomBytes(3_000_000, seed: 3))
        #expect(try await share(of: target, from: Samples.gzip(Self.old), effort: effort) < 1.005)
    }

    @Test func brokenAndOddLayersArePassedOn() async throws {
        let layer = Samples.gzip(Self.new)
        var corrupt = layer
        corrupt[layer.count * 3 / 4] ^= 4
        let bomb = Samples.gzip([UInt8](repeating: 0, count: 60 << 20))
        for target in [
            [], [0x1f, 0x8b], Samples.gzip([]), Array(layer.dropLast(5000)), layer + [1, 2, 3], corrupt, bomb,
        ] {
            _ = try await share(
                of: target, from: Samples.gzip(Self.old), Array(layer.prefix(9000)), bomb + [0])
        }
    }

    @Test func theSameInputsGiveTheSameDelta() async throws {
        let (old, new) = (Samples.gzip(Self.old), Samples.gzip(Self.new))
        #expect(try await DeltaCheck.delta(of: new, from: [old]) == DeltaCheck.delta(of: new, from: [old]))
    }
}
