import Gossip
import PeerExchange
import Support

/// Caches the statements of peers in other zones about frequently requested names, to save WAN requests. An
/// entry is valid for a short time, and only while gossip shows that the peer's inventory is unchanged.
package struct RemoteStatementCache: Sendable {
    package typealias Instant = ContinuousClock.Instant

    /// A reachable peer and the sequence number of its last inventory change.
    package struct Member: Sendable {
        let node: NodeID
        let sequence: UInt64

        package init(_ node: NodeID, sequence: UInt64) { (self.node, self.sequence) = (node, sequence) }
    }

    private struct Key: Hashable {
        let name: ReferenceName
        let node: NodeID
    }

    private struct Entry {
        /// Nil if the peer has nothing under the name.
        let statement: SignedStatement?
        let sequence: UInt64
        let asked: Instant
    }

    /// Entries expire because gossip may be delayed.
    private static let lifetime = Duration.seconds(45)

    private var entries: [Key: Entry] = [:]

    package init() {}

    /// Returns the cached statements of `members`, omitting those that may be outdated.
    package mutating func known(
        of name: ReferenceName, by members: [Member], now: Instant
    ) -> [NodeID: SignedStatement?] {
        entries = entries.filter { now - $0.value.asked < Self.lifetime }
        var known: [NodeID: SignedStatement?] = [:]
        for member in members {
            guard let entry = entries[Key(name: name, node: member.node)], entry.sequence == member.sequence
            else { continue }
            known.updateValue(entry.statement, forKey: member.node)
        }
        return known
    }

    /// - Parameters:
    ///   - said: the statements of the peers that responded.
    ///   - members: the peers, with their sequence numbers from before the query.
    package mutating func note(
        _ said: [NodeID: SignedStatement?], of name: ReferenceName, by members: [Member], now: Instant
    ) {
        for member in members {
            guard let statement = said[member.node] else { continue }
            entries[Key(name: name, node: member.node)] = Entry(
                statement: statement, sequence: member.sequence, asked: now)
        }
    }
}
