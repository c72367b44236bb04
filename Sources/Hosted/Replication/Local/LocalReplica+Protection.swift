import ChunkStore
import Gossip
import Holds
import HostedLog
import HostingProblems
import Logging
import Problems
import Routing
import Support

/// The node in whose name protections are written.
package struct HostingNode: Sendable, Equatable {
    /// The node's key, in the form of `PeerName.text`.
    package let key: String
    package let name: String

    package init(_ node: NodeID, name: String?) {
        key = String(node.description.dropFirst(NodeID.prefix.count))
        self.name = name ?? String(key.prefix(12))
    }
}

extension HostedTables {
    /// Returns the `immutable_tags` of other nodes. For this node, its configuration counts instead of its records.
    package func foreignImmutableTags(of group: HostedGroup, in state: LogState) -> [HostedProtection] {
        state.protections.all(.immutable, in: group.scope).filter { $0.node != node?.key }
    }

    /// Returns a group's registry with the `immutable_tags` of all nodes, even if this node has no table for it.
    package func protectedRegistry(
        of group: HostedGroup, in state: LogState, ignoring lapsed: Set<HostedProtection> = []
    ) -> HostedRegistry? {
        var registry = registry(of: group) ?? group.repository.map { HostedRegistry(host: $0.registry) }
        let patterns = Set(
            foreignImmutableTags(of: group, in: state).filter { !lapsed.contains($0) }.map(\.text))
        registry?.immutableTags += patterns.map { TextPattern($0) }
        return registry
    }

    package func deletionGuard(
        of group: HostedGroup, in state: LogState, localPins: [String] = [],
        ignoring lapsed: Set<HostedProtection> = []
    ) -> DeletionGuard {
        var isImmutable: ((String) -> Bool)?
        if let registry = protectedRegistry(of: group, in: state, ignoring: lapsed),
            !registry.immutableTags.isEmpty
        {
            isImmutable = { registry.isImmutable(tag: $0) }
        }
        return DeletionGuard(
            group, in: state, localPins: localPins, ignoring: lapsed, isImmutable: isImmutable)
    }

    /// Throws if a protection forbids one of the changes to a group.
    package func check(
        _ changes: [HostedChange], to group: HostedGroup, in state: LogState, localPins: [String] = []
    ) throws(HostingRefusal) {
        var deletionGuard = deletionGuard(of: group, in: state, localPins: localPins)
        for change in changes {
            switch deletionGuard.reason(against: change.presence, of: change.key) {
            case nil: continue
            case .immutable(let tag): throw refusal(changing: change.key, immutable: tag, in: state)
            case .pinned(let name, let pin):
                let holds = state.protections.holds(of: deletionGuard.pins.pins(of: name), seenFrom: node)
                // An operator's pin from an earlier release may not have a record yet.
                throw .pinned(name, holds: holds.isEmpty ? [Hold(pin, by: .operator)] : holds)
            }
        }
    }

    func refusal(changing key: HostedKey, immutable name: HostedKey, in state: LogState) -> HostingRefusal {
        guard case .tag(let repository, let tag) = name, let target = state.target(ofTag: tag, in: repository)
        else { return .notFound(name) }
        guard registry(of: name.group)?.isImmutable(tag: tag) == true else {
            let others = foreignImmutableTags(of: name.group, in: state).filter {
                TextPattern($0.text).matches(tag)
            }
            return .immutableElsewhere(name, nodes: Set(others.map(\.label)).sorted())
        }
        switch key {
        case .manifest(_, let digest), .blob(_, let digest): return .protected(digest, by: name)
        default: return .immutable(name, target: target)
        }
    }
}

extension Protections {
    /// Returns the holds with exactly these patterns, with one for each node of an owner.
    package func holds(of patterns: some Sequence<String>, seenFrom own: HostingNode?) -> [Hold] {
        patterns.flatMap { pattern in
            pins(pattern).map { record in
                if record.kind == .pin { return Hold(pattern, by: .operator) }
                guard record.isSetPart || record.node == NameSet.copyNode else {
                    return Hold(pattern, label: record.label, local: record.node == own?.key)
                }
                return Hold(pattern, by: .site, on: members(of: record).map(\.label), local: false)
            }
        }
    }
}

extension LogState {
    /// Whether an operator has removed the pin, on any node.
    func isUnpinned(_ pattern: String, in scope: HostedGroup) -> Bool {
        let key = HostedKey.protection(HostedProtection(.pin, in: scope, pattern))
        return record(key) != nil && !exists(key)
    }
}

extension LocalReplica {
    /// Returns the pins in this node's store that may match names of a group. They may not have records yet.
    package func localPins(of group: HostedGroup) async throws -> [String] {
        let prefix = group.referencePrefix
        let pins = try await store.pins().filter { PinSet.mayMatch($0, prefix: prefix) }
        return read { state in pins.filter { !state.isUnpinned($0, in: group.scope) } }
    }

    private func reinstatements(against records: [HostedRecord]) -> [LogState.Reinstatement] {
        memory.withLock { memory in
            let (state, tables) = (memory.state, memory.tables)
            return state.reinstatements(against: records) {
                tables.deletionGuard(of: $0, in: state, ignoring: $1)
            }
        }
    }

    /// Returns `records` with a new write in place of each deletion of a protected name. Call it while holding `writing`.
    func reinstatingProtected(in records: [HostedRecord], by author: Author) -> [HostedRecord] {
        let found = reinstatements(against: records)
        guard !found.isEmpty else { return records }
        let names = found.map(\.deleted.key.description).sorted()
        logger.problems.record(Problem(.protectedContentRestored, ["names": names.abbreviatedList(limit: 3)]))
        let keys = Set(found.map(\.deleted.key))
        return records.filter { !keys.contains($0.key) }
            + found.map { reinstatement in
                let (deleted, previous) = (reinstatement.deleted, reinstatement.previous)
                var change = HostedChange(
                    deleted.key, .live, previous.value, isWriteOnce: previous.witnesses > 0)
                change.pushTime = reinstatement.pushTime
                // With its old time, the write loses to a push that followed the deletion.
                var author = author
                (author.time, author.witnesses) = (previous.time + 1, Int(previous.witnesses))
                return deleted.applying(change, by: author)
            }
    }
}
