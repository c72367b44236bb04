import Support
import Synchronization

/// Applies the diffs of a delta to its bases, which it expands in the background.
final class DiffReader: Sendable {
    private struct State {
        /// The areas of each base, as far as they have been needed.
        var areas: [[ScratchFile]]
        var history: SectionHistory?
    }

    private let format: DeltaFormat
    private let space: ScratchSpace
    private let bases: [BaseExpansion]
    private let state: Mutex<State>
    private let expanding: Task<Void, Never>

    init(_ header: DeltaHeader, bases layers: [BaseLayer], _ resources: DeltaResources) {
        (format, space) = (header.format, resources.space)
        let bases = layers.map {
            $0.expansion(header.format, isOpaque: header.isOpaque, in: resources.space, resources.memory)
        }
        self.bases = bases
        state = Mutex(State(areas: bases.map { _ in [] }))
        expanding = Task {
            // In version 1, the further bases are guesses, which may never be needed.
            for base in bases.prefix(header.format == .v1 ? 1 : .max) {
                _ = try? await resources.run { try base.expand(isCancelled: $0) }
            }
        }
    }

    deinit { cancel() }

    func cancel() { expanding.cancel() }

    /// Returns the bytes that the diffs of the next data frame yield, at most `limit`. Blocks.
    func read(_ diffs: WireReader, limit: Int) throws -> [UInt8] {
        try state.withLock { state in
            if format >= .v2, state.history == nil { state.history = try SectionHistory(in: space) }
            var (reader, history) = (diffs, state.history.take())
            defer { state.history = history }
            return try [UInt8](unsafeUninitializedCapacity: limit) { output, count in
                while !reader.isAtEnd {
                    count += try Diff.apply(
                        from: &reader, to: .init(rebasing: output[count..<limit]), &history
                    ) {
                        try area($0, upTo: $1, &state.areas)
                    }
                }
            }
        }
    }

    private func area(_ number: Int, upTo end: Int, _ areas: inout [[ScratchFile]]) throws -> OpenFile {
        let (base, area) = number.quotientAndRemainder(dividingBy: 2)
        guard base < bases.count else { throw WireError.malformed("a copy refers to an unknown base") }
        if areas[base].isEmpty || areas[base][area].size < end {
            // Only the first base is used before it is complete, because each open decompressor takes memory.
            areas[base] = try bases[base].expand(
                until: { base == 0 && $0.areas[area].size >= end }, isCancelled: { expanding.isCancelled }
            ).areas
        }
        guard end <= areas[base][area].size else {
            throw WireError.malformed("a copy lies outside of the base")
        }
        return areas[base][area].file
    }
}
