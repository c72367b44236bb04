import Deflate
import Support
import Synchronization

/// A base in the form that deltas refer to. It has two areas: its uncompressed bytes, and the contents of all their
/// inner streams.
struct ExpandedBase: Sendable {
    /// An address is the number of an area, shifted by this many bits, plus an offset in it. Base `n` has the areas
    /// `2n` and `2n + 1`.
    static let areaShift = 48
    /// The number of inner streams above which no more fingerprints are kept.
    static let streamLimit = 1 << 20

    var areas: [ScratchFile] = []
    /// The fingerprints of the inner streams.
    var streams: [UInt64] = []
}

/// Expands a base once for any number of threads. If one of them is canceled, the next continues its work.
final class BaseExpansion: Sendable {
    // Unchecked: the reader is used only under the lock.
    private struct State: ~Copyable, @unchecked Sendable {
        var base = ExpandedBase()
        var read: (() throws -> [UInt8]?)?
        /// Nil before the start and after the end.
        var scanner: InnerStreamScanner?
    }

    let format: DeltaFormat
    /// Whether the base is used as it is, without decompressing it.
    let isOpaque: Bool
    private let layer: BaseLayer
    private let space: ScratchSpace
    private let memory: MemoryGuard
    private let state = Mutex(State())
    private let failure = OneShot<any Error>()

    init(
        _ layer: BaseLayer, _ format: DeltaFormat, isOpaque: Bool, in space: ScratchSpace,
        _ memory: MemoryGuard
    ) {
        self.layer = layer
        self.format = format
        self.isOpaque = isOpaque
        self.space = space
        self.memory = memory
    }

    var hasFailed: Bool { failure.current != nil }

    /// Expands the base to its end, or until the part so far is enough. Blocks.
    func expand(until isEnough: (ExpandedBase) -> Bool = { _ in false }, isCancelled: () -> Bool) throws
        -> ExpandedBase
    {
        while !isCancelled() {
            let base: ExpandedBase? = try state.withLock { state in
                if let error = failure.current { throw error }
                if !state.base.areas.isEmpty, state.read == nil || isEnough(state.base) { return state.base }
                do { try advance(&state) } catch {
                    failure.fulfil(error)
                    state = State()
                }
                return nil
            }
            if let base { return base }
        }
        throw CancellationError()
    }

    private func advance(_ state: inout State) throws {
        guard let read = state.read else {
            state.base.areas = [try ScratchFile(in: space), try ScratchFile(in: space)]
            state.read = try layer.reader(format, isOpaque: isOpaque)
            state.scanner = InnerStreamScanner(windowSize: 1 << 20, blobSize: layer.blob.size, memory)
            return
        }
        guard let window = try state.scanner?.next(read) else {
            state = State(base: state.base)
            return
        }
        try state.base.areas[0].append(window.bytes)
        // Only the last stream can be large. The others share one system call.
        try state.base.areas[1].append(window.streams.dropLast().flatMap(\.bytes))
        try state.base.areas[1].append(window.streams.last?.bytes ?? [])
        if state.base.streams.count < ExpandedBase.streamLimit {
            state.base.streams += window.streams.map(\.fingerprint)
        }
    }
}
