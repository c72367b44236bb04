package import ChunkStore
package import Gossip
internal import Support

package import struct FoundationEssentials.Date

/// The rules for which statement about a mutable name to trust while this node's upstream is unreachable
/// (Sources/Node/cluster.md). The caller passes in the time.
package struct StatementRules: Sendable {
    /// How far a statement may be ahead of this node's clock, in seconds.
    package static let lead = 300.0

    /// A node's cached entry for a name.
    package struct Cached: Hashable, Sendable {
        package let checked: Date
        /// Whether the entry came from peers rather than from the node's own upstream.
        package let isFromPeers: Bool

        package init(checked: Date, isFromPeers: Bool) {
            (self.checked, self.isFromPeers) = (checked, isFromPeers)
        }

        /// Returns whether a statement of the given time may replace the entry. An entry from the node's own
        /// upstream is never replaced, and a name never moves back in time.
        package func yields(to checked: Date) -> Bool { isFromPeers && checked > self.checked }
    }

    /// The accepted statement and the members that agree with it, newest first.
    package struct Verdict: Hashable, Sendable {
        package let statement: SignedStatement
        package let signers: [NodeID]
        /// Public only if all the signers report it as public.
        package let access: Visibility

        package init(statement: SignedStatement, signers: [NodeID], access: Visibility) {
            (self.statement, self.signers, self.access) = (statement, signers, access)
        }
    }

    /// Returns the members to query: the name's holders in any zone, then the nearest members, which may be
    /// able to derive it from their cached content.
    /// - Parameters: both lists are ordered nearest first.
    package static func asked(holders: [NodeID], nearest: [NodeID], atMost limit: Int) -> [NodeID] {
        let holders = Array(holders.prefix(limit))
        return holders + nearest.filter { !holders.contains($0) }.prefix(limit - holders.count)
    }

    /// - Parameters:
    ///   - statements: verified statements from members; at most one per signer counts.
    ///   - resolvers: the members whose statement is trusted on its own; see `StatementTrust`.
    ///   - cached: the entry that a statement must be allowed to replace, or nil if there is none.
    ///   - now: the trusted time, or nil while the system clock is before the build date, in which case no
    ///     statement is trusted.
    package static func verdict(
        _ statements: [SignedStatement], resolvers: Set<NodeID>, over cached: Cached?, now: Date?
    ) -> Verdict? {
        guard let now else { return nil }
        var heard: Set<NodeID> = []
        // Break ties by signer, so that the result does not depend on the order of responses.
        let ordered = statements.sorted {
            ($1.checked, $0.signer.description) < ($0.checked, $1.signer.description)
        }
        let fit = ordered.filter { statement in
            statement.checked <= now.addingTimeInterval(lead)
                && cached?.yields(to: statement.checked) ?? true && heard.insert(statement.signer).inserted
        }
        var best: Verdict?
        for statement in fit {
            // The newest of the agreeing statements may have a forged time, so the second newest bounds it.
            let agreeing = fit.filter { $0.digest == statement.digest }
            let isBound = agreeing.count >= 2 && agreeing[1] == statement
            guard isBound || resolvers.contains(statement.signer) else { continue }
            // Likewise, one malicious member must not be able to promote an old agreement over a newer one.
            if best.map({ statement.checked > $0.statement.checked }) ?? true {
                best = Verdict(
                    statement: statement, signers: agreeing.map(\.signer),
                    access: agreeing.allSatisfy { $0.access == .public } ? .public : .private)
            }
        }
        return best
    }
}
