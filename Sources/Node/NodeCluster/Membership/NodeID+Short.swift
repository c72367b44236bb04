import Gossip

extension NodeID {
    /// The first 12 characters of the key.
    package var short: String { String(description.dropFirst(NodeID.prefix.count).prefix(12)) }
}
