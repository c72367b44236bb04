import Gossip

/// The client nodes and client tokens of a site that are no longer valid. An entry is never taken back.
package struct ClientRevocations: Codable, Sendable, Equatable {
    /// The most entries of a site, which its profile and its receipt must have room for.
    package static let limit = 1024

    /// The keys of the removed client nodes, and the IDs of the tokens and signers whose client nodes are all removed. Sorted.
    package private(set) var removed: [String]
    /// The IDs of the tokens that admit no further client nodes. Sorted.
    package private(set) var tokens: [String]

    package init(removed: Set<String> = [], tokens: Set<String> = []) {
        self.removed = removed.sorted()
        self.tokens = tokens.sorted()
    }

    /// In a cluster, a revoked client token ends the access of its nodes, as a revoked invitation does.
    package init(_ list: RevocationList?) {
        self.init(
            removed: Set((list?.keys ?? []).map(\.description) + (list?.serials ?? []).map(\.description)))
    }

    package var count: Int { removed.count + tokens.count }

    package func union(_ other: ClientRevocations?) -> ClientRevocations {
        ClientRevocations(
            removed: Set(removed + (other?.removed ?? [])), tokens: Set(tokens + (other?.tokens ?? [])))
    }
}
