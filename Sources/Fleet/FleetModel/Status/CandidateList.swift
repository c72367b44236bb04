import Gossip

/// The latest reports of nodes that an operator could adopt. Anyone can add to the list, so it is small and is not
/// saved. Times are milliseconds since 1970 and are passed in.
package struct CandidateList: Sendable {
    package struct Entry: Sendable {
        package let signed: SignedReport
        /// The address from which the report came. Nil for a cluster member.
        let source: String?
        /// Whether the caller was a cluster member, or a user or token of this node.
        package let hasLogin: Bool
        let received: Int64

        package func status(now: Int64) -> FleetStatus.Candidate {
            let report = signed.report
            return FleetStatus.Candidate(
                site: report.site.name, name: report.name, key: "\(signed.node)",
                labels: report.site.labels.filter(SiteIdentity.isLabel), address: source,
                lastSeenSeconds: Int(max(0, now - received) / 1000))
        }
    }

    package static let limit = 100
    private static let lifetime: Int64 = 3_600_000

    /// Oldest first.
    private var all: [Entry] = []

    package init() {}

    /// When the list is full, the address with the most entries loses its oldest one. Many keys from one address
    /// therefore do not displace a node at another.
    package mutating func record(
        _ signed: SignedReport, from source: String?, hasLogin: Bool = false, now: Int64
    ) {
        all.removeAll { now - $0.received >= Self.lifetime }
        if let known = all.firstIndex(where: { $0.signed.node == signed.node }) {
            // A copy of a report must not change the address that an operator checks.
            guard all[known].signed.report.sequence < signed.report.sequence else { return }
            all.remove(at: known)
        }
        all.append(Entry(signed: signed, source: source, hasLogin: hasLogin, received: now))
        guard all.count > Self.limit else { return }
        let counts = Dictionary(all.lazy.map { ($0.source, 1) }, uniquingKeysWith: +)
        let most = counts.values.max()
        all.remove(at: all.firstIndex { counts[$0.source] == most } ?? 0)
    }

    /// Removes the candidates of a site, or one by its name or key, and returns how many there were.
    package mutating func forget(_ name: String) -> Int {
        let before = all.count
        all.removeAll {
            [$0.signed.report.site.name, $0.signed.report.name, "\($0.signed.node)"].contains(name)
        }
        return before - all.count
    }

    /// Returns the candidates that have reported within the last hour, oldest report first.
    package func entries(now: Int64) -> [Entry] { all.filter { now - $0.received < Self.lifetime } }
}
