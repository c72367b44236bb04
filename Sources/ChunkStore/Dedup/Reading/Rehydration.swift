import Support
import Synchronization

/// The rehydration of one blob, shared with the blob's readers. They read the part that is already written from the
/// file, and the rest through `reader`, which recompresses each range once for all of them.
final class Rehydration: Sendable {
    let reader: PackRecipeReader
    /// Whether a client or a peer has read the blob, which gives the work normal priority.
    let isAwaited = Atomic(false)
    private let written = Mutex<(file: OpenFile, count: Int64)?>(nil)

    init(_ reader: PackRecipeReader) { self.reader = reader }

    /// Returns the file if it already contains `range`.
    func file(containing range: Range<Int64>) -> OpenFile? {
        written.withLock { range.upperBound <= $0?.count ?? 0 ? $0?.file : nil }
    }

    func noteWritten(_ count: Int64, to file: OpenFile) { written.withLock { $0 = (file, count) } }

    /// Releases the file of a rehydration that failed.
    func abandon() { written.withLock { $0 = nil } }
}

/// Starts rehydrations for readers. `RehydrationQueue` implements it.
protocol RehydrationStarter: Sendable {
    /// Returns the rehydration of a blob that a client or a peer is reading, and starts it if necessary. Returns nil if
    /// it cannot start now. Never blocks.
    func join(_ reader: PackRecipeReader) -> Rehydration?
}
