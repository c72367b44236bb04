import Deflate
import Support

/// Computes the delta of a layer. The same inputs give the same bytes on one machine, so a receiver can resume after
/// the sender has restarted.
package struct DeltaEncoder: Sendable {
    package enum Effort: UInt8, Sendable {
        /// Compresses faster than a 10 Mbit/s link transfers.
        case normal = 0
        /// Prefers fewer bytes to time.
        case high = 1

        fileprivate var level: Int32 { self == .high ? 17 : 11 }
        fileprivate var windowSize: Int { self == .high ? Diff.lengthLimit : 4 << 20 }
    }

    private let digest: Digest
    private let target: any BlobSource
    private let bases: [BaseLayer]
    private let effort: Effort
    private let format: DeltaFormat
    private let resources: DeltaResources

    package init(
        _ digest: Digest, _ target: any BlobSource, bases: [BaseLayer], effort: Effort,
        format: DeltaFormat, _ resources: DeltaResources
    ) {
        (self.digest, self.target, self.bases) = (digest, target, bases)
        (self.effort, self.format, self.resources) = (effort, format, resources)
    }

    /// Passes the frames to `write` in order, each as soon as it is ready.
    package func run(write: (DeltaFrame) async throws -> Void) async throws {
        guard target.size <= DeltaHeader.sizeLimit, bases.count <= format.baseLimit else {
            throw DeltaError.tooLarge
        }
        let reader = try await resources.run {
            try TargetReader(target, format: format, windowSize: effort.windowSize, isCancelled: $0)
        }
        let isOpaque = reader.isOpaque
        async let checksums = resources.run { try blockChecksums(isCancelled: $0) }
        let expanded = try await expandBases(isOpaque: isOpaque)
        let index = try await resources.run { try BaseIndex(expanded.flatMap(\.base.areas), isCancelled: $0) }
        let known = expanded.reduce(into: Set<UInt64>()) { $0.formUnion($1.base.streams) }
        let header = DeltaHeader(
            format: format, target: digest, size: target.size, bases: expanded.map(\.digest),
            isOpaque: isOpaque,
            checksums: try await checksums)
        try await write(header.frame)

        var jobs = OrderedJobs<(frames: [DeltaFrame], covered: Int64)>(resources)
        var (written, isLosing, isAtEnd) = (Int64(0), false, false)
        while !isAtEnd || !jobs.isEmpty {
            try Task.checkCancellation()
            if !isAtEnd, !jobs.isFull {
                guard
                    let step = try await resources.pool.run({ [isLosing] in
                        try reader.next(decompresses: !isLosing)
                    })
                else {
                    isAtEnd = true
                    continue
                }
                let weight = step.window.streams.reduce(step.window.bytes.count) { $0 + $1.bytes.count }
                jobs.start(weight: max(1, weight)) { (try frames(for: step, index, known), step.covered) }
            } else if let (frames, covered) = try await jobs.next() {
                for frame in frames {
                    try await write(frame)
                    written += Int64(frame.payload.count)
                }
                // The original compression is the better one here.
                if written > covered + covered / 100 + 32 << 10 { isLosing = true }
            }
        }
        try await write(DeltaFrame(.end, []))
    }

    /// Leaves out the bases that cannot be read or decompressed.
    private func expandBases(isOpaque: Bool) async throws -> [(digest: Digest, base: ExpandedBase)] {
        var expanded: [(digest: Digest, base: ExpandedBase)] = []
        for layer in bases {
            do {
                let base = try await resources.run {
                    try ExpandedBase(layer, isOpaque: isOpaque, in: resources.space, isCancelled: $0)
                }
                expanded.append((layer.digest, base))
            } catch {
                if error is CancellationError || error as? DeltaError == .noSpace && expanded.isEmpty {
                    throw error
                }
            }
        }
        return expanded
    }

    private func blockChecksums(isCancelled: () -> Bool) throws -> [UInt32] {
        try stride(from: 0, to: target.size, by: DeltaHeader.blockSize).map { start in
            if isCancelled() { throw CancellationError() }
            let block = try target.read(start..<min(target.size, start + Int64(DeltaHeader.blockSize)))
            return DeltaHeader.checksum(of: block[...])
        }
    }

    private func frames(for step: TargetReader.Step, _ index: BaseIndex, _ known: Set<UInt64>) throws
        -> [DeltaFrame]
    {
        var frames: [DeltaFrame] = []
        if !step.window.bytes.isEmpty {
            let (bytes, pieces) = Self.expand(step.window, keeping: known)
            var writer = WireWriter()
            try pieces.write(to: &writer)
            let count = max(
                1, (bytes.count + effort.windowSize * 9 / 10) / effort.windowSize,
                (bytes.count - 1) / Diff.lengthLimit + 1)
            try bytes.withUnsafeBufferPointer { bytes in
                for number in 0..<count {
                    let part = bytes[bytes.count * number / count..<bytes.count * (number + 1) / count]
                    try Diff(of: UnsafeBufferPointer(rebasing: part), against: index).write(
                        level: effort.level, to: &writer)
                }
            }
            frames.append(DeltaFrame(.data, writer.bytes))
        }
        for pieces in step.packs {
            var writer = WireWriter()
            try pieces.write(to: &writer)
            frames.append(DeltaFrame(.pack, writer.bytes))
        }
        return frames
    }

    /// Replaces inner streams by their contents, except those that a base has or that cannot be reproduced.
    private static func expand(_ window: InnerStreamScanner.Window, keeping known: Set<UInt64>) -> (
        [UInt8], [Piece]
    ) {
        var (bytes, pieces, finder) = ([UInt8](), [Piece](), RunFinder())
        var (position, failures) = (0, 0)
        for stream in window.streams
        where !known.contains(stream.fingerprint) && pieces.count < Piece.countLimit - 100 {
            // An archive from an unknown encoder is only sampled.
            let runs =
                failures >= 4 && failures % 16 != 0
                ? nil
                : window.bytes[stream.packed].withUnsafeBufferPointer { packed in
                    stream.bytes.withUnsafeBufferPointer { finder.runs(of: packed, $0) }
                }
            failures = runs == nil ? failures + 1 : 0
            guard let runs else { continue }
            bytes += window.bytes[position..<stream.packed.lowerBound]
            bytes += stream.bytes
            pieces += [.copy(stream.packed.lowerBound - position)] + runs.map(Piece.deflate)
            position = stream.packed.upperBound
        }
        let rest = Piece.copy(window.bytes.count - position)
        return pieces.isEmpty ? (window.bytes, [rest]) : (bytes + window.bytes[position...], pieces + [rest])
    }
}
