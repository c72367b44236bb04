import Support

/// Decides which nodes store a blob.
package enum ReplicaPlacement {
    /// A node that could store the blobs of a push.
    package struct Candidate: Hashable, Sendable {
        package let node: String
        /// The bytes of the push that the node is not known to have.
        package let missingBytes: Int64
        /// 0 for this node, 1 within its zone, 2 elsewhere.
        package let distance: Int

        package init(node: String, missingBytes: Int64, distance: Int) {
            (self.node, self.missingBytes, self.distance) = (node, missingBytes, distance)
        }
    }

    /// Returns the nodes in the order in which a push asks them: those that need the fewest bytes, then the nearest.
    /// Ties go to the same nodes for every push to a group, so that they can fetch deltas.
    package static func rank(_ candidates: [Candidate], for group: HostedGroup) -> [String] {
        let seed = Array(group.description.utf8)
        return candidates.map {
            ($0.missingBytes, $0.distance, Digest(of: seed + Array($0.node.utf8)), $0.node)
        }
        .sorted { $0 < $1 }.map(\.3)
    }

    /// Returns how many turns a node waits before it fetches an under-replicated blob. All nodes compute the same
    /// order, so those that are needed start at once, and the next one steps in if one of them is full or fails.
    /// - Parameter others: the other reachable nodes that lack the blob.
    package static func repairTurn(of node: String, among others: [String], for digest: Digest, needed: Int)
        -> Int
    {
        func rank(_ node: String) -> Digest { Digest(of: digest.bytes + Array(node.utf8)) }
        let own = rank(node)
        return max(0, others.count { rank($0) < own } - needed + 1)
    }
}

/// The rule by which nodes that reach each other take turns to write to a group.
///
/// A node records a random ticket, and then asks every reachable peer for its log and its own ticket. Of two nodes
/// that do so at once, at least one sees the other's ticket; a node that sees none has seen all earlier writes.
package enum LockDecision: Hashable, Sendable {
    case acquired
    /// Keep the ticket and ask again: the other nodes withdraw, or are about to finish.
    case askAgain
    /// Withdraw the ticket, wait, and start over.
    case withdraw

    package init(ticket: UInt64, others: [UInt64]) {
        guard let lowest = others.min() else {
            self = .acquired
            return
        }
        self = ticket < lowest ? .askAgain : .withdraw
    }
}
