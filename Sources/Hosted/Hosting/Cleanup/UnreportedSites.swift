import Support
import Synchronization

/// The sites' nodes that have not reported their images since this node was restored. They may run images that had no
/// protection at the time of the backup, so retention waits for them (docs/fleet/backup.md).
package final class UnreportedSites: Sendable {
    private let file: StateFile
    private let lock = AsyncMutex()
    /// The name of each node's site, by the node's key. Nil until the file is read.
    private let cached = Mutex<[String: String]?>(nil)

    package init(storeDirectory: String) { file = StateFile(storeDirectory + "/unreported-sites.json") }

    /// Replaces the list. No node may be running.
    package func expect(_ nodes: [String: String]) async throws { try await file.save(json: nodes) }

    /// Stops waiting for a node, given its key, or for all nodes of a site.
    /// - Returns: whether there were any.
    @discardableResult
    package func remove(_ name: String) async throws -> Bool {
        try await lock.locked {
            // `obstacle` reports an unreadable file.
            guard let before = try? await nodes() else { return false }
            let remaining = before.filter { $0.key != name && $0.value != name }
            guard remaining.count < before.count else { return false }
            // The cache comes first, because a full disk must not prevent deletions.
            cached.withLock { $0 = remaining }
            try await file.save(json: remaining)
            return true
        }
    }

    var isReadable: Bool {
        get async { (try? await lock.locked { try await nodes() }) != nil }
    }

    var obstacle: RetentionObstacle? {
        get async {
            guard let waiting = try? await lock.locked({ try await nodes() }) else {
                return .unknownSites(file: file.path)
            }
            return waiting.isEmpty ? nil : .unreportedSites(Set(waiting.values).sorted())
        }
    }

    private func nodes() async throws -> [String: String] {
        if let known = cached.withLock({ $0 }) { return known }
        let loaded = try await file.load([String: String].self) ?? [:]
        cached.withLock { $0 = loaded }
        return loaded
    }
}
