import Support

/// Decides which names of a group must not be deleted. Every tombstone is checked here, whether this node writes it or
/// merges it.
package struct DeletionGuard {
    package enum Reason: Hashable, Sendable {
        /// This tag is immutable.
        case immutable(HostedKey)
        /// This name matches the pin.
        case pinned(HostedKey, pin: String)
    }

    package let pins: PinSet
    private let group: HostedGroup
    private let state: LogState
    private let isImmutable: ((String) -> Bool)?
    /// The platforms and blobs that protected names need.
    private var reached: [Digest: Reason]?

    /// - Parameters:
    ///   - localPins: patterns that count besides those in the state.
    ///   - isImmutable: nil if no tag is.
    ///   - lapsed: the protections that do not count.
    package init(
        _ group: HostedGroup, in state: LogState, localPins: [String] = [],
        ignoring lapsed: Set<HostedProtection> = [], isImmutable: ((String) -> Bool)?
    ) {
        (self.group, self.state, self.isImmutable) = (group, state, isImmutable)
        pins = PinSet(localPins + state.pins(of: group, ignoring: lapsed))
    }

    /// Returns why a name must not get this presence, or nil if it may. The cost grows with the size of the state only
    /// for the first blob or listed platform.
    package mutating func reason(against presence: Presence, of key: HostedKey) -> Reason? {
        guard presence != .live, !pins.isEmpty || isImmutable != nil, state.exists(key) else { return nil }
        if let reason = ownReason(of: key) { return reason }
        switch key {
        case .manifest(let repository, let digest):
            for tag in state.tagKeys(of: key) {
                if let reason = ownReason(of: tag) { return reason }
            }
            // A released manifest exists as long as an index lists it.
            guard presence == .deleted, state.isListedByIndex(digest, in: repository) else { return nil }
            return reason(reaching: digest)
        case .blob(_, let digest): return reason(reaching: digest)
        case .tag, .module, .protection: return nil
        }
    }

    func matchesImmutableTags(_ key: HostedKey) -> Bool { ownReason(of: key) == .immutable(key) }

    private func ownReason(of key: HostedKey) -> Reason? {
        if case .tag(_, let tag) = key, isImmutable?(tag) == true { return .immutable(key) }
        return pins.pins(of: key).first.map { .pinned(key, pin: $0) }
    }

    private mutating func reason(reaching digest: Digest) -> Reason? {
        if let reached { return reached[digest] }
        let name = group.description
        let roots: [HostedKey] =
            pins.isEmpty
            ? state.tags(in: name).sorted().map { .tag(repository: name, $0) } : state.keys(in: group)
        var found: [Digest: Reason] = [:]
        for key in roots {
            guard let reason = ownReason(of: key) else { continue }
            for blob in state.blobs(of: key) where found[blob.digest] == nil { found[blob.digest] = reason }
        }
        reached = found
        return found[digest]
    }
}

extension LogState {
    /// Returns the patterns of the pins and uses that may match names of a group.
    package func pins(of group: HostedGroup, ignoring lapsed: Set<HostedProtection> = []) -> [String] {
        let (scope, prefix) = (group.scope, group.referencePrefix)
        return (protections.texts(.pin, in: scope) + protections.texts(.use, in: scope)).filter { pin in
            PinSet.mayMatch(pin, prefix: prefix)
                && (lapsed.isEmpty
                    || protections.pins(pin).contains { $0.scope == scope && !lapsed.contains($0) })
        }
    }

    /// Returns the keys of a group, including deleted ones. It reads every record.
    package func keys(in group: HostedGroup) -> [HostedKey] {
        records.compactMap { $0.key.group == group ? $0.key : nil }
    }
}
