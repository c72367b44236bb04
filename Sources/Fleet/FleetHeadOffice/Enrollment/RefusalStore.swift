import FleetModel
import FleetProblems
import FoundationEssentials
import Logging
import Problems
import Support

/// The refused nodes of a head office, the time of its last restore, and the alarms about both.
final class RefusalStore: Sendable {
    private struct Alarms {
        var hasNamedRefused = false
        /// The nodes that have returned since the last alarm.
        var returned: [String] = []
        var next: Int64 = 0
    }

    /// The receipts that admit no node, per address and minute.
    private static let failureLimit = 60

    let nodes: Watched<RefusedNodes>
    private let file: StateFile
    private let logger: Logger
    private let written: Watched<RefusedNodes.Saved>
    private let writing = AsyncMutex()
    private let alarms = Watched(Alarms())
    private let failures = Watched(
        ExpiringCache<String, (count: Int, until: ContinuousClock.Instant)>(limit: 4096))

    static var now: Int64 { Int64(Date.now.timeIntervalSince1970 * 1000) }

    private static func file(in directory: String) -> StateFile {
        StateFile("\(directory)/refused-nodes.json")
    }

    /// Tells the node's next start that it was restored. Blocks.
    static func markRestored(directory: String) throws {
        var saved = RefusedNodes.Saved()
        saved.isRestored = true
        try file(in: directory).write(try JSONCoding.encode(saved))
    }

    init(directory: String, logger: Logger) async {
        let file = Self.file(in: directory)
        var saved = RefusedNodes.Saved()
        do { saved = try await file.load(RefusedNodes.Saved.self) ?? saved } catch {
            logger.error("failed to read \(file.path); continuing as after a restore: \(error)")
            saved.isRestored = true
        }
        self.file = file
        self.logger = logger
        written = Watched(saved)
        nodes = Watched(RefusedNodes(saved, now: Self.now))
    }

    /// Returns the nodes that are still refused. Those that were removed on purpose are left out.
    func current(in index: InventoryIndex) -> RefusedNodes {
        nodes.update { nodes in
            nodes.prune(now: Self.now) { entry in
                let report = entry.signed.report
                // A machine that joins with a new token gets a new key.
                let hasJoined = index.directory.sites[report.site.name]?.nodes.contains {
                    $0.name == report.name && $0.key != entry.key && $0.enrolled >= entry.last / 1000
                }
                return hasJoined == true || index.directory.revokedKeys.contains(entry.key)
                    || !index.members(.credential(entry.credential)).isEmpty
            }
            return nodes
        }
    }

    func save() async throws {
        try await writing.locked {
            let saved = nodes.value.saved
            guard saved != written.value else { return }
            try await file.save(json: saved)
            written.update { $0 = saved }
        }
    }

    // MARK: rate limit

    func isRateLimited(_ client: String) -> Bool {
        failures.value.value(for: client, now: .now)?.count ?? 0 >= Self.failureLimit
    }

    func countFailure(of client: String) {
        failures.update { failures in
            let last = failures.value(for: client, now: .now) ?? (0, .now + .seconds(60))
            failures.set((last.count + 1, last.until), for: client, until: last.until)
        }
    }

    // MARK: alarms

    func noteReturn(of names: [String]) { alarms.update { $0.returned += names } }

    /// A node keeps only its last alarms, so the nodes of one minute share one.
    func raiseAlarms(about listing: RefusedNodes.Listing) {
        let (list, now) = (nodes.value, Self.now)
        // A node with a receipt returns within moments of its first report.
        func isNew(_ node: FleetStatus.RefusedNode) -> Bool {
            now - (list.entries[node.key]?.first ?? now) < 3000
        }
        var refused = listing
        refused.shown.removeAll(where: isNew)
        refused.hidden.removeAll(where: isNew)
        let due: [Problem] = alarms.update { alarms in
            var due: [Problem] = []
            if now >= alarms.next, !alarms.returned.isEmpty {
                let names = exchange(&alarms.returned, with: [])
                alarms.next = now + 60_000
                due.append(Problem(.nodesReturned, ["nodes": names.abbreviatedList(limit: 10)]))
            }
            // There is only one, so that a stream of new keys cannot displace other alarms.
            if !alarms.hasNamedRefused, let problem = Self.problem(with: refused) {
                alarms.hasNamedRefused = true
                due.append(problem)
            }
            return due
        }
        for alarm in due { logger.problems.record(alarm) }
    }

    static func problem(with refused: RefusedNodes.Listing) -> Problem? {
        var names = refused.shown.filter(\.awaited).map { "\($0.name) of \($0.site)" }
        if !refused.hidden.isEmpty {
            names.insert("\(pluralize(refused.hidden.count, "node")) claiming a known site", at: 0)
        }
        guard !names.isEmpty else { return nil }
        return Problem(.nodesRefusedAfterRestore, ["nodes": names.abbreviatedList(limit: 10)])
    }
}
