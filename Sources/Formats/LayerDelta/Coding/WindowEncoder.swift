import Deflate
import Support
import Synchronization

/// Turns the steps of a `TargetReader` into frames, several at a time.
final class WindowEncoder: Sendable {
    /// The most memory that comparing and compressing one diff takes.
    private static let workSize = 48 << 20

    private let index: BaseIndex
    /// The fingerprints of the inner streams of the bases.
    private let known: Set<UInt64>
    /// Nil in version 1.
    private let repeats: Mutex<RepeatFinder?>
    private let effort: DeltaEncoder.Effort

    /// Indexes the bases. Blocks.
    init(
        _ bases: [ExpandedBase], _ repeats: RepeatFinder?, effort: DeltaEncoder.Effort,
        isCancelled: () -> Bool
    )
        throws
    {
        index = try BaseIndex(bases.flatMap(\.areas), isCancelled: isCancelled)
        known = Set(bases.lazy.flatMap(\.streams).prefix(ExpandedBase.streamLimit))
        self.repeats = Mutex(repeats)
        self.effort = effort
    }

    /// - Parameter ticket: orders the steps.
    func frames(for step: TargetReader.Step, _ ticket: SerialStage.Ticket, _ resources: DeltaResources)
        async throws -> [DeltaFrame]
    {
        let compared = try await resources.pool.run {
            Result {
                let size = step.window.size
                try resources.memory.require(size + min(12 * size, Self.workSize))
                return try self.compare(step.window)
            }
        }
        let (pieces, diffs) = try await ticket.run {
            let (pieces, diffs) = try compared.get()
            return (pieces, try await resources.pool.run { try diffs.map(self.pack) })
        }
        return try await resources.pool.run { [effort] in
            var writer = WireWriter()
            try pieces.write(to: &writer)
            for diff in diffs {
                writer.writeNumber(diff.length)
                for section in diff.sections { try section.write(level: effort.level, to: &writer) }
            }
            let packs = try step.packFrames()
            return diffs.isEmpty ? packs : [DeltaFrame(.data, writer.bytes)] + packs
        }
    }

    private func compare(_ window: InnerStreamScanner.Window) throws -> ([Piece], [Diff]) {
        guard !window.bytes.isEmpty else { return ([], []) }
        let (bytes, pieces) = Self.expand(window, keeping: known)
        let count = max(
            1, (bytes.count + effort.windowSize * 9 / 10) / effort.windowSize,
            (bytes.count - 1) / Diff.lengthLimit + 1)
        let diffs = try (0..<count).map { number in
            try bytes[bytes.count * number / count..<bytes.count * (number + 1) / count]
                .withUnsafeBufferPointer { try Diff(of: $0, against: index) }
        }
        return (pieces, diffs)
    }

    private func pack(_ diff: Diff) throws -> (length: Int, sections: [PackedSection]) {
        let sections = try diff.sections.enumerated().map { kind, section in
            try repeats.withLock { try $0?.pack(section, kind: kind) } ?? PackedSection(rest: section)
        }
        return (diff.length, sections)
    }

    /// Replaces inner streams by their contents, except those that a base has or that cannot be reproduced.
    static func expand(_ window: InnerStreamScanner.Window, keeping known: Set<UInt64>) -> (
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
            if pieces.isEmpty { bytes.reserveCapacity(window.size) }
            bytes += window.bytes[position..<stream.packed.lowerBound]
            bytes += stream.bytes
            pieces += [.copy(stream.packed.lowerBound - position)] + runs.map(Piece.deflate)
            position = stream.packed.upperBound
        }
        let rest = Piece.copy(window.bytes.count - position)
        guard !pieces.isEmpty else { return (window.bytes, [rest]) }
        bytes += window.bytes[position...]
        return (bytes, pieces + [rest])
    }
}
