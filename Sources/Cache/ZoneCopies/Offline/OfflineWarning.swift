internal import FoundationEssentials
package import Problems
internal import StatusReport
internal import Support

/// Decides when content in use has been unavailable for long enough to warn of it.
package struct OfflineWarning: Sendable {
    /// The milliseconds that a pull and the completion of its image get.
    package static let grace: Int64 = 60_000
    private static let namedLimit = 3

    /// Since when each unit is known to lack something.
    private var lackingSince: [String: Int64] = [:]
    /// Whether some content lacks parts, but has not for long enough.
    package private(set) var isWaiting = false

    package init() {}

    /// - Parameters:
    ///   - downloads: the names that the site's nodes are downloading.
    ///   - now: milliseconds since 1970.
    package mutating func problem(
        among verdicts: [OfflineRule.Verdict], downloads: Set<PartKey>, at now: Int64
    )
        -> Problem?
    {
        var (since, lasting) = ([String: Int64](), [OfflineItem]())
        for verdict in verdicts where verdict.item.isInUse && verdict.item.remedy != nil {
            let item = verdict.item
            let used = item.lastUsed.map { Int64($0.timeIntervalSince1970 * 1000) } ?? now
            let start = downloads.isDisjoint(with: verdict.missing) ? lackingSince[item.name] ?? used : now
            since[item.name] = start
            if now - start >= Self.grace { lasting.append(item) }
        }
        lackingSince = since
        isWaiting = lasting.count < since.count
        guard !lasting.isEmpty else { return nil }
        // Problems are logged and reported to the head office, so they name no private content.
        let named = lasting.filter { !$0.isPrivate }.prefix(Self.namedLimit)
        var names = named.map(\.name).joined(separator: ", ")
        if named.isEmpty {
            names = pluralize(lasting.count, "private image or module", "private images or modules")
        } else if lasting.count > named.count {
            names += " and \(lasting.count - named.count) more"
        }
        var commands = named.compactMap(\.remedy)
        if lasting.count > named.count { commands.append("the commands that edgenode ls --site shows") }
        return Problem(
            .contentUnavailableOffline, ["names": names, "commands": commands.joined(separator: "; ")])
    }
}
