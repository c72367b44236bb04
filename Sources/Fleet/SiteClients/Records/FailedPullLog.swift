import FleetModel
import FleetProblems
import Problems

/// The requests that have failed for clients, until they succeed or age out. Times are seconds since 1970.
struct FailedPullLog: Codable, Sendable, Equatable {
    private struct Entry: Codable, Sendable, Equatable {
        var name: String
        var reason = ""
        /// Nil in the file of release 0.5.0.
        var code: String?
        var pattern: String?
        /// From when the entry is reported.
        var start: Int64
        /// The time of each client's last failure, by its address.
        var clients: [String: Int64] = [:]

        var last: Int64 { clients.values.max() ?? 0 }
    }

    /// A day, so that the head office learns after an outage what has failed during it.
    private static let lifetime: Int64 = 86_400
    /// The time in which a client answers a challenge with its credentials.
    private static let challengeDelay: Int64 = 10
    private static let entryLimit = 32
    private static let clientLimit = 256

    /// By the request's path.
    private var entries: [String: Entry] = [:]

    var isEmpty: Bool { entries.isEmpty }

    /// The log without what a client's retries change.
    var essence: [String: Set<String>] { entries.mapValues { Set($0.clients.keys) } }

    /// - Parameter cause: one of `ProblemCatalog.failedPulls`, whose subject is the name of the content.
    mutating func add(_ path: String, cause: Problem, client: String, at now: Int64) {
        if entries[path] == nil, entries.count >= Self.entryLimit,
            let oldest = entries.min(by: { ($0.value.last, $0.key) < ($1.value.last, $1.key) })
        {
            entries[oldest.key] = nil
        }
        let start = now + (cause.has(.pullUnauthorized) ? Self.challengeDelay : 0)
        let name = String(cause.subject.printableASCII.prefix(FailedPull.nameLimit))
        var entry = entries[path] ?? Entry(name: name, start: start)
        entry.reason = cause.text.printableASCII.shortened(toBytes: FailedPull.reasonLimit)
        entry.code = cause.code
        entry.pattern = cause.facts["pattern"]
        entry.start = min(entry.start, start)
        if entry.clients.count < Self.clientLimit || entry.clients[client] != nil {
            entry.clients[client] = now
        }
        entries[path] = entry
    }

    mutating func noteSuccess(_ path: String, client: String) {
        guard entries[path]?.clients.removeValue(forKey: client) != nil else { return }
        if entries[path]?.clients.isEmpty == true { entries[path] = nil }
    }

    mutating func expire(at now: Int64) {
        entries = entries.compactMapValues { entry in
            var entry = entry
            entry.clients = entry.clients.filter { abs(now - $0.value) < Self.lifetime }
            return entry.clients.isEmpty ? nil : entry
        }
    }

    /// Returns the log without the failures of other addresses.
    func filter(_ isClient: (String) -> Bool) -> FailedPullLog {
        var log = self
        log.entries = entries.compactMapValues { entry in
            var entry = entry
            entry.clients = entry.clients.filter { isClient($0.key) }
            return entry.clients.isEmpty ? nil : entry
        }
        return log
    }

    /// Returns the failures with the most clients, and among equals the newest. Retries do not change the order.
    func summary(at now: Int64) -> [FailedPull] {
        let due = entries.sorted { $0.key < $1.key }.map(\.value).filter { $0.start <= now }
        let merged = Dictionary(grouping: due, by: \.name).map { name, same in
            let clients = Set(same.flatMap(\.clients.keys)).count
            let first = same[0]
            let pull = FailedPull(
                name: name, reason: first.reason, clients: clients, code: first.code, pattern: first.pattern)
            return (start: first.start, pull: pull)
        }
        return merged.sorted {
            ($1.pull.clients, $1.start, $0.pull.name) < ($0.pull.clients, $0.start, $1.pull.name)
        }
        .prefix(FailedPull.countLimit).map(\.pull)
    }
}
