import Support

/// The order in which this node learned of changes.
extension HostedState {
    /// Returns the position of the key's last change in this node's log.
    package func position(of key: HostedKey) -> UInt64? { entries[key]?.position }

    /// Returns the keys that changed after a position, each once. The cost grows with the number of those changes.
    package func keys(changedAfter start: UInt64) -> [HostedKey] {
        order[order.partitioningIndex { $0.position > start }...]
            .filter { entries[$0.key]?.position == $0.position }.map(\.key)
    }
}
