import Support

/// Something that goes wrong in a scenario.
struct Fault: Sendable, CustomStringConvertible {
    enum Kind: CaseIterable, Sendable {
        /// The node's process does not run.
        case pause
        /// The node is cut off from everything for good, and its readers leave.
        case death
        /// The node answers requests for content with "busy".
        case busy
        /// The node takes `amount` seconds to answer a search, as when it hashes a body. It answers pings at once.
        case slowAnswers
        /// The node sends bytes that do not match its piece list.
        case corruption
        /// The node sends wrong bytes with a piece list that matches them.
        case forgery
        /// The node's store is too small for the bodies.
        case smallStore
        /// The node's disk takes only `amount` bytes of downloads.
        case fullDisk
        /// The node's disk fails to read downloads back.
        case unreadableDisk
        /// An earlier download has left the node the beginning of each blob, up to `amount` bytes.
        case remains
        /// An earlier download has left the node other bytes than those of each blob, as from a captive portal.
        case wrongRemains
        /// The node's queries for leases get no answer.
        case lostOwner
        /// The node's inventory takes `amount` seconds to reach the others.
        case lateGossip
        /// The upstream accepts no connections, and breaks the open ones.
        case outage
        /// The upstream sends nothing.
        case stall
        /// The upstream responds with 503.
        case serverErrors
        /// The upstream ends each response after `amount` bytes.
        case cuts
        /// The upstream replaces the bodies without a digest.
        case change

        var isOfUpstream: Bool { [.outage, .stall, .serverErrors, .cuts, .change].contains(self) }
    }

    let kind: Kind
    /// Nil for a fault of the upstream.
    let node: Int?
    /// In seconds.
    let period: Range<Double>
    var amount: Double = 0

    var duration: Double { period.upperBound - period.lowerBound }

    var description: String {
        let end = period.upperBound.isFinite ? " to \(period.upperBound.formatted(decimals: 3))" : ""
        return "\(kind)\(amount > 0 ? " (\(amount.formatted(decimals: 1)))" : "") "
            + "of \(node.map { "node \($0)" } ?? "the upstream") "
            + "from \(period.lowerBound.formatted(decimals: 3))\(end) s"
    }
}
