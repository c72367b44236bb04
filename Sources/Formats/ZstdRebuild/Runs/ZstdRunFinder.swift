import Support

/// Decompresses a zstd stream, and finds the runs that compress it again.
package final class ZstdRunFinder {
    /// The number of sequences from which the encoder is identified, and the most bytes that are read to find them.
    private static let (sampleCount, sampleLimit) = (20_000, 16 << 20)

    private let reader: ZstdReader
    private var sample: ArraySlice<ZstdReader.Element>
    private var coder: RunCoder?
    /// The number of the stream's bytes that the runs so far reproduce.
    package private(set) var offset: Int64 = 0

    /// Identifies the encoder from the first blocks. Returns nil if they are corrupt, or if their recipes would save
    /// too little. Blocks.
    package init?(_ reader: ZstdReader) throws {
        var (sample, count, size) = ([ZstdReader.Element](), 0, 0)
        do {
            while count < Self.sampleCount, size < Self.sampleLimit, let element = try reader.next() {
                sample.append(element)
                size += element.content.count + element.packed.count + 4096
                if element.block.kind == .compressed { count += element.block.sequences.items.count }
            }
        } catch is WireError { return nil }
        guard let profile = Self.profile(for: sample, sequenceCount: count) else { return nil }
        (self.reader, self.sample, coder) = (reader, sample[...], RunCoder(profile))
    }

    /// Returns the best profile. The slow `ranked` is tried only if no other is nearly exact.
    private static func profile(for sample: [ZstdReader.Element], sequenceCount: Int) -> SequenceProfile? {
        // Unchanged frames are also found in compressed form, so recipes for several frames must save more.
        let quarters = sample.count { $0.kind == .header } > 1 ? 1 : 3
        let packed = sample.reduce(0) { $0 + $1.packed.count }
        var best: (profile: SequenceProfile?, cost: Int) = (nil, packed * quarters / 4)
        for profile in SequenceProfile.allCases.filter({ $0 != .ranked }) + [.ranked] {
            if best.profile != nil, best.cost <= sequenceCount / (profile == .ranked ? 32 : 512) { break }
            guard let cost = try? cost(of: sample, profile, limit: best.cost), cost < best.cost else {
                continue
            }
            best = (profile, cost)
        }
        return best.profile
    }

    /// Returns the size of the corrections, but stops once it reaches `limit`.
    private static func cost(of sample: [ZstdReader.Element], _ profile: SequenceProfile, limit: Int) throws
        -> Int
    {
        let model = SequenceModel(profile: profile)
        var cost = 0
        for element in sample where cost < limit {
            try element.content.withUnsafeBytes { content in
                switch (element.kind, element.block.kind) {
                case (.stored, _): break
                case (.header, _): model.startFrame(windowSize: element.header.windowSize)
                case (.block, .compressed):
                    cost += try model.encode(element.block.sequences.items, content: content).count
                case (.block, _): try model.skip(content: content)
                }
            }
        }
        return cost
    }

    /// Returns nil at the end, or if the bytes from `offset` on are corrupt or cannot be reproduced. Blocks.
    package func next() throws -> (run: ZstdRun, content: [UInt8])? {
        guard var current = coder.take() else { return nil }
        var (content, count, packed) = ([UInt8](), 0, 0)
        content.reserveCapacity(ZstdRun.lengthLimit)
        do {
            while content.count < ZstdRun.usualLength, count < ZstdRun.elementLimit,
                let element = try sample.popFirst() ?? reader.next()
            {
                guard try current.encode(element) else { return nil }
                content += element.content
                (count, packed) = (count + 1, packed + element.packed.count)
            }
        } catch is WireError { return nil }
        guard count > 0 else { return nil }
        // An empty slice still retains the elements.
        if sample.isEmpty { sample = [] }
        let run = current.finishRun(length: content.count, elementCount: count)
        (coder, offset) = (current, offset + Int64(packed))
        return (run, content)
    }
}
