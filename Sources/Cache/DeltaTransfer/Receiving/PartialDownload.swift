import ChunkStore
import Synchronization

/// Refers to the bytes that a download has so far, without keeping them.
final class PartialDownload: Sendable {
    private struct State {
        weak var ingest: Ingest?
    }

    private let state = Mutex(State())

    var ingest: Ingest? {
        get { state.withLock { $0.ingest } }
        set { state.withLock { $0.ingest = newValue } }
    }
}
