import Deflate
import Foundation
import Support
import Testing

@testable import LayerDelta
@testable import StoreTestSupport
@testable import ZstdRebuild

@Suite("Prediction of zstd sequences")
struct SequenceModelTests {
    /// Appends a block of valid sequences that no sensible encoder would choose to `frame`.
    private func arbitraryBlock(
        _ frame: inout [UInt8], _ recent: inout RecentDistances, _ random: inout SplitMix
    ) -> [ZstdSequence] {
        var sequences: [ZstdSequence] = []
        for _ in 0..<random.next() % 60 {
            let literals = Int(random.next() % 4)
            let offsetValue = UInt32(1 + random.next() % (random.next() % 2 == 0 ? 6 : 2000))
            let distance = recent.distance(offsetValue: offsetValue, afterLiterals: literals > 0)
            guard distance > 0, distance <= frame.count + literals else { continue }
            let sequence = ZstdSequence(
                literalLength: UInt32(literals), matchLength: UInt32(3 + random.next() % 20),
                offsetValue: offsetValue)
            for _ in 0..<literals { frame.append(UInt8(random.next() % 4)) }
            for _ in 0..<sequence.matchLength { frame.append(frame[frame.count - distance]) }
            recent.record(sequence)
            sequences.append(sequence)
        }
        for _ in 0..<random.next() % 3 { frame.append(9) }
        return sequences
    }

    @Test(arguments: SequenceProfile.allCases)
    func arbitrarySequencesRoundTrip(profile: SequenceProfile) throws {
        let (sender, receiver) = (SequenceModel(profile: profile), SequenceModel(profile: profile))
        var random = SplitMix(seed: 1)
        for windowSize in [1024, 0, 64 << 20, 1024] {
            var (frame, recent) = ([UInt8](), RecentDistances())
            for model in [sender, receiver] { model.startFrame(windowSize: windowSize) }
            for number in 0..<300 {
                let (start, before) = (frame.count, recent)
                let sequences = arbitraryBlock(&frame, &recent, &random)
                try frame[start...].withUnsafeBytes { content in
                    if number % 7 == 3 {
                        for model in [sender, receiver] { try model.skip(content: content) }
                        recent = before
                    } else {
                        let decoded = try receiver.decode(
                            sender.encode(sequences, content: content), content: content)
                        #expect(decoded == sequences)
                    }
                }
            }
        }
    }

    @Test(arguments: SequenceProfile.allCases)
    func corruptCorrectionsAreRejectedOrFitTheBlock(profile: SequenceProfile) {
        var model = SequenceModel(profile: profile)
        var (random, rejected) = (SplitMix(seed: 2), 0)
        for number in 0..<1000 {
            // A trained model decodes almost any bytes as its own predictions, which are valid.
            if number % 25 == 0 {
                model = SequenceModel(profile: profile)
                model.startFrame(windowSize: 1024)
            }
            let content = (0..<random.next() % 300).map { _ in UInt8(random.next() % 3) }
            let corrections = (0..<random.next() % 20).map { _ in UInt8(random.next() % 256) }
            guard let sequences = content.withUnsafeBytes({ try? model.decode(corrections, content: $0) })
            else {
                rejected += 1
                continue
            }
            let covered = sequences.map { Int($0.literalLength + $0.matchLength) }.reduce(0, +)
            #expect(covered <= content.count)
        }
        #expect(rejected > 0)
    }

    /// The sizes are exact because stored deltas depend on every decision of a predictor.
    @Test(arguments: [
        ("1", SequenceProfile.goFastest, 4), ("3", .goDefault, 4), ("9", .ranked, 5056),
        ("19", .ranked, 2401), ("9", .goBetter, 4), ("9-old", .goBetterOld, 4),
    ])
    func correctionsForGoEncodersAreSmallAndStable(level: String, profile: SequenceProfile, size: Int) throws
    {
        let file = Samples.tests.appendingPathComponent("Data/zstd-levels/\(level).zst")
        let reader = try Zstd.reader(of: MemoryBlobSource(Array(try Data(contentsOf: file))))
        let model = SequenceModel(profile: profile)
        var total = 0
        while let element = try reader.next() {
            if element.kind == .header { model.startFrame(windowSize: element.header.windowSize) }
            guard element.kind == .block, element.block.kind == .compressed else { continue }
            total += try element.content.withUnsafeBytes {
                try model.encode(element.block.sequences.items, content: $0).count
            }
        }
        #expect(total == size)
    }
}
