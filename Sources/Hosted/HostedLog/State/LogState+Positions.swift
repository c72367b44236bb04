import Support

/// The order in which this node learned of changes.
extension LogState {
    /// Returns the position of the key's last change in this node's log.
    package func position(of key: HostedKey) -> UInt64? { table[key]?.position }

    /// Returns the keys that changed after a position, each once. The cost grows with the number of those changes.
    package func keys(changedAfter start: UInt64, limit: Int = .max) -> [HostedKey] {
        table.slots(after: start).lazy.filter(\.isCurrent).prefix(limit).compactMap {
            table.record(in: $0)?.key
        }
    }
}
