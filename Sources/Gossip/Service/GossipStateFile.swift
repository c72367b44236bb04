import Logging
import Support
import Synchronization

/// The file (mode 0600) that stores gossip state across restarts. A dedicated thread writes a temporary file,
/// syncs it and renames it; if several writes are pending, only the last one is performed.
final class GossipStateFile: Sendable {
    private struct State {
        var waiting: [UInt8]?
        var writer: Task<Void, Never>?
        /// Fulfilled when `writer` has nothing left to write.
        var idle: OneShot<Void>?
        var isFailing = false
    }

    private let path: String
    private let logger: Logger
    private let state = Mutex(State())

    init(path: String, logger: Logger) {
        self.path = path
        self.logger = logger
    }

    /// Renames the file so that the next write does not overwrite it.
    /// - Returns: the file's new path.
    func setAside() -> String? { DamagedFile.setAside(path) }

    /// Returns the file's contents: nil if the file does not exist, and empty if it cannot be read.
    func read() async -> [UInt8]? {
        do { return try await StateFile(path).load() } catch {
            logger.error("failed to read the saved cluster membership from \(error)")
            return []
        }
    }

    func write(_ bytes: [UInt8]) {
        state.withLock { state in
            state.waiting = bytes
            guard state.writer == nil else { return }
            let idle = OneShot<Void>()
            state.idle = idle
            state.writer = Task.detached {
                await Thread.run { self.writeAll() }
                idle.fulfil(())
            }
        }
    }

    /// Waits until all pending writes have finished, even if the calling task is cancelled.
    func finish() async { await state.withLock { $0.writer }?.value }

    /// Like `finish`, but gives up after `timeout`, and when the calling task is cancelled.
    func finish(within timeout: Duration) async {
        _ = try? await state.withLock { $0.idle }?.value(within: timeout)
    }

    /// Returns the bytes to write next. After nil, the next `write` starts a new writer.
    private func dequeue() -> [UInt8]? {
        state.withLock { state in
            if state.waiting == nil { state.writer = nil }
            return state.waiting.take()
        }
    }

    private func writeAll() {
        while let next = dequeue() {
            let reason = replace(next)
            let isNews = state.withLock { state in
                defer { state.isFailing = reason != nil }
                return state.isFailing != (reason != nil)
            }
            guard isNews else { continue }
            if let reason {
                logger.error(
                    "failed to save the cluster membership to \(path): \(reason); recent changes will be lost on restart"
                )
            } else {
                logger.notice("saving gossip state succeeded again")
            }
        }
    }

    /// - Returns: the reason for a failed write, or nil on success.
    private func replace(_ bytes: [UInt8]) -> String? {
        do { try AtomicFile.write(bytes, to: path) } catch { return error.reason }
        return nil
    }
}
