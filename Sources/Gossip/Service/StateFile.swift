import Glibc
import Logging
import Support
import Synchronization

/// The file (mode 0600) that stores gossip state across restarts. A dedicated thread writes a temporary file,
/// syncs it and renames it; if several writes are pending, only the last one is performed.
final class StateFile: Sendable {
    static let byteLimit = 64 << 20

    private struct State {
        var waiting: [UInt8]?
        var isWriting = false
        var isFailing = false
        var finished: [CheckedContinuation<Void, Never>] = []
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
        let path = path
        return await withCheckedContinuation { continuation in
            Self.onThread {
                let descriptor = open(path, O_RDONLY | O_CLOEXEC)
                guard descriptor >= 0 else {
                    if errno == ENOENT { return continuation.resume(returning: nil) }
                    let reason = String(cString: strerror(errno))
                    self.logger.error("failed to read the saved cluster membership from \(path): \(reason)")
                    return continuation.resume(returning: [])
                }
                defer { close(descriptor) }
                var bytes: [UInt8] = []
                var block = [UInt8](repeating: 0, count: 1 << 16)
                while bytes.count < Self.byteLimit {
                    let count = Glibc.read(descriptor, &block, block.count)
                    if count < 0, errno == EINTR { continue }
                    guard count > 0 else { break }
                    bytes += block[..<count]
                }
                continuation.resume(returning: bytes)
            }
        }
    }

    func write(_ bytes: [UInt8]) {
        let starts = state.withLock { state in
            state.waiting = bytes
            defer { state.isWriting = true }
            return !state.isWriting
        }
        if starts { Self.onThread { self.writeAll() } }
    }

    /// Waits until all pending writes have finished.
    func finish() async {
        await withCheckedContinuation { continuation in
            let isIdle = state.withLock { state in
                guard state.isWriting else { return true }
                state.finished.append(continuation)
                return false
            }
            if isIdle { continuation.resume() }
        }
    }

    private func writeAll() {
        while true {
            let (next, finished): ([UInt8]?, [CheckedContinuation<Void, Never>]) = state.withLock { state in
                defer { state.waiting = nil }
                if let waiting = state.waiting { return (waiting, []) }
                state.isWriting = false
                defer { state.finished = [] }
                return (nil, state.finished)
            }
            for continuation in finished { continuation.resume() }
            guard let next else { return }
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

    private static func onThread(_ work: @escaping @Sendable () -> Void) {
        var thread = pthread_t()
        let box = Unmanaged.passRetained(Work(work))
        let result = pthread_create(
            &thread, nil,
            { pointer in
                if let pointer { Unmanaged<Work>.fromOpaque(pointer).takeRetainedValue().run() }
                return nil
            }, box.toOpaque())
        guard result == 0 else {
            box.takeRetainedValue().run()
            return
        }
        pthread_detach(thread)
    }

    private final class Work: Sendable {
        let run: @Sendable () -> Void
        init(_ run: @escaping @Sendable () -> Void) { self.run = run }
    }
}
