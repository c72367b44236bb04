import ChunkStore
import GoModule
import GoProxyCore
import StatusReport
import Synchronization

/// Accumulates the summary of a running import and reports its progress.
final class ImportCounters: Sendable {
    private struct State {
        var summary = ImportSummary()
        var done = 0
        var total: Int?
        var bytes: Int64 = 0
    }

    private let state = Mutex(State())
    private let report: @Sendable (WorkProgress) -> Void

    init(_ report: @escaping @Sendable (WorkProgress) -> Void) { self.report = report }

    var summary: ImportSummary { state.withLock { $0.summary } }

    func begin(_ source: String, total: Int) {
        state.withLock {
            $0.summary.source = source
            $0.total = total
        }
    }

    func refuse(_ line: String) { state.withLock { $0.summary.refuse(line) } }
    func found(rollout: [UInt8]) {
        state.withLock { $0.summary.rollouts = ($0.summary.rollouts ?? []) + [.init(rollout)] }
    }
    func note(_ line: String) { state.withLock { $0.summary.note(line) } }

    /// Records that `count` more bytes were read.
    func read(_ count: Int64) {
        updateProgress {
            $0.bytes += count
        }
    }

    /// Records that one object is finished.
    func finished() { updateProgress { $0.done += 1 } }

    func stored(_ bytes: Int64) {
        state.withLock {
            $0.summary.stored += 1
            $0.summary.storedBytes += bytes
        }
    }

    func cached() { state.withLock { $0.summary.cached += 1 } }

    func record(_ file: ModuleFile, _ outcome: ModuleImportOutcome, bytes: Int64) {
        switch outcome {
        case .cached: cached()
        case .stored(let verified):
            stored(bytes)
            if verified == .unverified { state.withLock { $0.summary.unverified += 1 } }
        case .pinned:
            stored(bytes)
            state.withLock { $0.summary.pin(file.name.text) }
        }
    }

    private func updateProgress(_ change: (inout State) -> Void) {
        let progress = state.withLock { state in
            change(&state)
            return WorkProgress(done: state.done, total: state.total, bytes: state.bytes)
        }
        report(progress)
    }
}
