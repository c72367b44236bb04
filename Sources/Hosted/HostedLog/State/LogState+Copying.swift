extension LogState {
    /// Turns the changes of a push into those of a restore or an import, which must not make old images look new.
    /// Names that already have their value are left alone.
    /// - Parameter times: the original push times, as far as they are known.
    package func copying(_ changes: [HostedChange], pushedAt times: [HostedKey: Int64]) -> [HostedChange] {
        changes.compactMap { change in
            guard change.presence == .live else { return change }
            guard record(change.key)?.value != change.value else { return nil }
            var copy = change
            copy.pushTime = times[change.key]
            return copy
        }
    }
}
