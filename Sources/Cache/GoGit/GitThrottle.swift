import Bandwidth
import Glibc
import Support
import Synchronization

import class FoundationEssentials.FileManager

/// Limits a git fetch to its share of the bandwidth by pausing the process while other flows use the link.
final class GitThrottle: Sendable {
    private struct State {
        /// The total size of the clone's packs at the last check; nil before the first check.
        var size: Int64?
        var isWaiting = false
    }

    private let stream: ThrottledStream
    private let state = Mutex(State())

    init(_ stream: ThrottledStream) { self.stream = stream }

    /// Returns whether git must pause now. Call it several times a second while git fetches into `folder`.
    func mustPause(_ folder: String) -> Bool {
        if state.withLock({ $0.isWaiting }) { return true }
        let size = Self.size(of: folder + "/objects/pack")
        let isNew = state.withLock { state in
            // Repacking may shrink the packs, and does not count as new data.
            let count = max(0, size - (state.size ?? size))
            state.size = size
            state.isWaiting = count > 0
            if count > 0 { stream.recordReceived(Int(count)) }
            return count > 0
        }
        guard isNew else { return false }
        Task {
            await stream.waitForBandwidth()
            state.withLock { $0.isWaiting = false }
        }
        return true
    }

    private static func size(of folder: String) -> Int64 {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []
        return names.reduce(0) { sum, name in
            var status = stat()
            guard name.hasPrefix("tmp_pack") || name.hasSuffix(".pack") else { return sum }
            return lstat("\(folder)/\(name)", &status) == 0 ? sum + Int64(status.st_size) : sum
        }
    }
}
