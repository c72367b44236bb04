import Deflate
import Foundation
import Support
import Testing

@testable import LayerDelta
@testable import StoreTestSupport
@testable import ZstdRebuild

@Suite("Zstd streams are rebuilt from their content")
struct ZstdRunTests {
    private static let mixed =
        SampleBytes.make(seed: 1, count: 400_000) + randomBytes(270_000, seed: 2)
        + [UInt8](repeating: 0, count: 400_000) + randomBytes(200_000, seed: 3).map { $0 & 7 }

    private static func chunked(_ name: String) throws -> [UInt8] {
        Array(try Data(contentsOf: Samples.tests.appendingPathComponent("Data/zstd-chunked/\(name).zst")))
    }

    /// Codes each element as a run, however large its corrections are, and rebuilds it.
    private func rebuild(_ stream: [UInt8]) throws -> [UInt8] {
        let reader = try Zstd.reader(of: MemoryBlobSource(stream))
        var (coder, rebuilder, output) = (RunCoder(.goDefault), ZstdRebuilder(), [UInt8]())
        while let element = try reader.next(), try coder.encode(element) {
            let run = coder.finishRun(length: element.content.count, elementCount: 1)
            output += try element.content.withUnsafeBytes { try rebuilder.rebuild(run, content: $0) }
        }
        return output
    }

    @Test(arguments: ["--fast=5", "-1 --no-check", "-16 -c \"$0\"", "-5 --zstd=wlog=10"])
    func otherEncodersAreReproduced(options: String) throws {
        let stream = try Samples.filter(Self.mixed, "zstd -q " + options)
        #expect(try rebuild(stream) == stream)
    }

    @Test func shortFramesSkippableFramesAndTrailingBytesAreReproduced() throws {
        var stream: [UInt8] = []
        for count in [0, 1, 13, 31, 32, 47, 255, 256, 5000] {
            stream += try Samples.filter(Array(DeltaCheck.base.prefix(count)), "zstd -qc \"$0\"")
            stream += [0x53, 0x2a, 0x4d, 0x18, 2, 0, 0, 0, 7, 7]
        }
        stream += "trailing bytes".utf8
        #expect(try rebuild(stream) == stream)
    }

    @Test func deltaIsSmallForChangedFilesInAChunkedLayer() async throws {
        let (old, new) = (try Self.chunked("old"), try Self.chunked("new"))
        let delta = try await DeltaCheck.delta(of: new, from: [old])
        #expect(try await DeltaCheck.apply(delta, to: [old]).bytes == new)
        #expect(delta.count < new.count / 8)
    }

    @Test func onlyFormatTwoOpensTheManifestOfAChunkedLayer() throws {
        let blob = MemoryBlobSource(try Self.chunked("old"))
        for format in [DeltaFormat.v1, .v2] {
            let content = try Zstd.content(of: blob, format: format)(1 << 20)
            #expect((Data(content).range(of: Data("\"name\":\"file7\"".utf8)) != nil) == (format == .v2))
        }
    }

    @Test func aLayerThatIsCorruptAfterItsFirstRunsIsPassedOn() async throws {
        let layer = try Self.chunked("new")
        let long = Array(repeatElement(layer, count: 15).joined())
        var corrupt = long
        corrupt[long.count - layer.count / 2] ^= 4
        for target in [corrupt, Array(long.dropLast(layer.count / 2))] {
            let delta = try await DeltaCheck.delta(of: target, from: [layer])
            #expect(try await DeltaCheck.apply(delta, to: [layer]).bytes == target)
        }
    }
}
