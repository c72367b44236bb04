import Gossip

/// The latest report of one machine. Times are milliseconds since 1970 on the receiver's clock.
struct ReceivedReport: Sendable {
    let signed: SignedReport
    let received: Int64
    /// When the key began to report under this site's name.
    let since: Int64
    /// Whether a different machine has reported with the key since. Otherwise the site may only have been renamed.
    var isClone = false
    /// The time from `received` to the last poll that confirmed the report.
    var confirmed: Int64 = 0

    var report: NodeReport { signed.report }
    var seen: Int64 { received + confirmed }

    func isOffline(now: Int64) -> Bool { .milliseconds(now - seen) > report.interval * 4 + .seconds(3) }

    /// Nil if either report does not identify its machine.
    func sharesMachine(with other: NodeReport) -> Bool? {
        report.origin?.machine.flatMap { other.origin?.machine?.matches($0) }
    }

    /// Whether the site is named after a container's host name, which changes when the container is recreated.
    func isContainer(recreatedAs next: NodeReport) -> Bool {
        guard report.site.name == report.name, next.site.name == next.name else { return false }
        let isContainerID = report.name.count == 12 && report.name.allSatisfy(\.isHexDigit)
        return isContainerID
            || next.origin != nil && next.origin?.machine == nil && report.origin?.machine == nil
    }

    func sharesMachineAndSite(with other: NodeReport) -> Bool {
        report.site.name == other.site.name && sharesMachine(with: other) != false
    }
}

/// The reports that were signed with one key.
package struct FleetRow: Sendable {
    static let displacedLimit = 8

    private(set) var latest: ReceivedReport
    /// The last reports from other machines or under other site names, oldest first.
    private(set) var displaced: [ReceivedReport]
    /// If one of these reports again, it had not ended, so two processes share the key.
    private var earlierProcesses: [UInt64] = []

    /// - Parameter reports: oldest first.
    init?(_ reports: [ReceivedReport]) {
        guard let last = reports.last else { return nil }
        (latest, displaced) = (last, reports.dropLast())
    }

    package var signed: SignedReport { latest.signed }
    package var received: Int64 { latest.received }
    package var isCloned: Bool { displaced.contains(where: \.isClone) }
    /// Whether the node is a regional parent of release 0.3.
    var isOldRelay: Bool { signed.report.isRelay && signed.report.origin == nil }
    var reportCount: Int { displaced.count + 1 }
    var reports: [ReceivedReport] { displaced + [latest] }

    package func isOffline(now: Int64) -> Bool { latest.isOffline(now: now) }

    /// An old report would make the node appear to be online for too long.
    package func isForwardable(now: Int64) -> Bool {
        .milliseconds(now - received) < signed.report.interval + .seconds(10)
    }

    mutating func markSeen(at time: Int64) { latest.confirmed = time - latest.received }

    mutating func record(_ signed: SignedReport, now: Int64) {
        let (next, process) = (signed.report, signed.report.origin?.process)
        let since = reports.last { $0.report.site.name == next.site.name }?.since ?? now
        var last = latest
        latest = ReceivedReport(signed: signed, received: now, since: since)
        if process != nil, process == last.report.origin?.process {
            displaced.removeAll { !$0.isClone && $0.sharesMachineAndSite(with: next) }
            return
        }
        last.isClone = last.sharesMachine(with: next) == false || earlierProcesses.contains { $0 == process }
        if let earlier = last.report.origin?.process {
            earlierProcesses = earlierProcesses.suffix(Self.displacedLimit) + [earlier]
        }
        let isRenamed = last.report.site.name != next.site.name && !last.isContainer(recreatedAs: next)
        guard last.isClone || isRenamed else { return }
        displaced.removeAll {
            $0.sharesMachineAndSite(with: next) || $0.sharesMachineAndSite(with: last.report)
        }
        displaced = displaced.suffix(Self.displacedLimit - 1) + [last]
    }

    /// Combines the newer report of both rows with the longer history, so that no clone or former site is lost.
    mutating func merge(_ other: FleetRow) {
        let newest = other.signed.report.sequence > signed.report.sequence ? other.latest : latest
        let seen = max(latest.seen, other.latest.seen)
        if (other.displaced.count, latest.since) > (displaced.count, other.latest.since) { self = other }
        if newest.report.sequence > signed.report.sequence { record(newest.signed, now: newest.received) }
        markSeen(at: seen)
    }

    /// Drops the report of a clone that has sent `first` with a key of its own.
    mutating func dropClone(rekeyedAs first: NodeReport) {
        var matches = reports.filter { $0.sharesMachine(with: first) == true }
        if matches.count > 1 { matches.removeAll { $0.report.name != first.name } }
        guard matches.count == 1, let rest = FleetRow(reports.filter { $0.signed != matches[0].signed })
        else { return }
        self = rest
    }
}
