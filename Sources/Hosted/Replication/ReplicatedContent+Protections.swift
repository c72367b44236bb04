import GoModule
import HostedLog
import Logging
import OCI
import Routing
import Support
import Synchronization

/// Writes the records that protect hosted content from deletion on all nodes (docs/hosting/hosting.md).
extension ReplicatedContent {
    /// The patterns that operators have pinned, on any node.
    package var pins: Set<String> {
        hosted.read { Set($0.protections.all(.pin).map(\.text)) }
    }

    /// Records an operator's pin, if it can match hosted content.
    package func pin(_ pattern: String) async throws {
        let pins = protections(.pin, [pattern])
        for pin in pins { await replicator.catchUp(on: pin.scope) }
        // An existing pin is written again, so that it wins against a concurrent removal.
        try await share(try await write(announces: false) { _ in (pins, []) })
    }

    /// Removes an operator's pin, and returns whether it existed.
    package func unpin(_ pattern: String) async throws -> Bool {
        for scope in scopes(of: pattern) { await replicator.catchUp(on: scope) }
        let changes = try await write(announces: false) { state in
            ([], Set(state.protections.pins(pattern).filter { $0.kind == .pin }))
        }
        try await share(changes)
        return !changes.isEmpty
    }

    /// Writes records for the operator's pins that only this node's store has.
    /// - Returns: the pins that were removed on another node.
    package func adopt(pins: [String]) async throws -> Set<String> {
        let wanted = protections(.pin, pins)
        try await write { state in (wanted.filter { state.record(.protection($0)) == nil }, []) }
        return hosted.read { state in Set(wanted.filter { !state.exists(.protection($0)) }.map(\.text)) }
    }

    // MARK: settings

    /// Brings the records of this node's `immutable_tags` and retention rules in line with its configuration.
    package func declareSettings() async throws {
        guard let node = tables.node, bucket?.isRead != false, bucket?.deletionRefusal == nil else { return }
        let tables = tables
        try await write(announces: false) { state in
            var wanted: Set<HostedProtection> = []
            for registry in tables.registries {
                let scope = HostedGroup.repository(registry.host.text)
                var settings: [(HostedProtection.Kind, String)] = registry.immutableTags.map {
                    (.immutable, $0.text)
                }
                // A node without any of these settings says so only if that contradicts another node.
                let isContradicted = state.protections.all(.rules, in: scope).contains {
                    $0.node != node.key && $0.text != HostedRegistry.withoutRetention
                }
                if isShared(registry), !registry.retention.isEmpty || !settings.isEmpty || isContradicted {
                    settings.append((.rules, registry.retentionFingerprint))
                }
                wanted.formUnion(
                    settings.map { HostedProtection($0, in: scope, $1, node: node.key, label: node.name) })
            }
            let known = state.protections.of(node: node.key).filter { $0.kind != .use }
            return (wanted.subtracting(known).filter(\.isEncodable), known.subtracting(wanted))
        }
    }

    /// Returns the other nodes' records of their retention rules.
    package func foreignRules(of registry: HostedRegistry) -> [HostedProtection] {
        guard isShared(registry) else { return [] }
        let own = tables.node?.key
        return hosted.read { $0.protections.all(.rules, in: .repository(registry.host.text)) }.filter {
            $0.node != own
        }
    }

    package func nodesWithOtherRules(than registry: HostedRegistry) -> [String] {
        let own = registry.retentionFingerprint
        return Set(foreignRules(of: registry).filter { $0.text != own }.map(\.label)).sorted()
    }

    /// Tells the reachable peers this node's settings, and reads theirs.
    package func exchangeSettings(of registries: [HostedRegistry]) async {
        // On a full disk, peers that do not learn the settings pause their own retention.
        try? await declareSettings()
        for scope in registries.map({ HostedGroup.repository($0.host.text) }) {
            await replicator.announce(scope)
            await replicator.catchUp(on: scope)
        }
    }

    /// Removes the `immutable_tags` and retention rules of the other nodes with this name. A node that returns
    /// declares them again.
    /// - Returns: whether there were any.
    package func forgetSettings(ofNode name: String) async throws -> Bool {
        let own = tables.node?.key
        return try await !write { state in
            let settings = state.protections.all(.rules) + state.protections.all(.immutable)
            return ([], Set(settings.filter { $0.label == name && $0.node != own }))
        }.isEmpty
    }

    /// Records that large deletions under a registry's current rules are intended in a repository.
    package func confirmRetention(in group: HostedGroup, of registry: HostedRegistry) async throws {
        let confirmation = registry.confirmation(for: group)
        try await write { state in
            let known = Set(
                state.protections.all(.confirmation, in: group.scope).filter {
                    $0.label == confirmation.label
                })
            return (Set([confirmation]).subtracting(known), known.subtracting([confirmation]))
        }
    }

    package func isRetentionConfirmed(in group: HostedGroup, of registry: HostedRegistry) -> Bool {
        hosted.read { $0.exists(.protection(registry.confirmation(for: group))) }
    }

    // MARK: writing

    func protections(
        _ kind: HostedProtection.Kind, _ patterns: some Sequence<String>, node: String = "",
        label: String = ""
    ) -> Set<HostedProtection> {
        let all = patterns.flatMap { pattern in
            scopes(of: pattern).map { HostedProtection(kind, in: $0, pattern, node: node, label: label) }
        }
        return Set(all.filter(\.isEncodable))
    }

    /// Returns the configured scopes whose names a pattern may match.
    private func scopes(of pattern: String) -> [HostedGroup] {
        let tables = tables
        let registries = tables.registries.map { HostedGroup.repository($0.host.text) }
            .filter { PinSet.mayMatch(pattern, prefix: $0.referencePrefix + "/") }
        guard !tables.modules.isEmpty, PinSet.mayMatch(pattern, prefix: "go/") else { return registries }
        let path = try? ModulePath(String(pattern.dropFirst("go/".count).prefix { $0 != "@" }))
        let isHosted = path.map { path in tables.modules.contains { $0.modules.matches(path) } } ?? true
        return registries + (isHosted ? [.allModules] : [])
    }

    /// Takes no lock on other nodes: a deletion that races with a new protection is undone when it is merged.
    @discardableResult
    func write(
        announces: Bool = true, removal: Presence = .deleted,
        _ plan: (LogState) -> Protections.Changes
    ) async throws -> [HostedChange] {
        func changes(_ state: LogState) -> [HostedChange] {
            let (added, removed) = plan(state)
            // A peer that read the parts of a set before its membership could remove them as unused.
            let ordered = added.sorted { !$0.isSetPart && $1.isSetPart }
            return ordered.map { HostedChange(.protection($0), .live, .empty) }
                + removed.map { HostedChange(.protection($0), removal, .empty) }
        }
        guard !hosted.read(changes).isEmpty else { return [] }
        let written = try await hosted.commit(changes)
        for scope in Set(written.map(\.key.group)) where announces { await replicator.announce(scope) }
        return written
    }

    /// The bucket comes first. Otherwise every peer would contend for its lock to save the same records.
    private func share(_ changes: [HostedChange]) async throws {
        if !changes.isEmpty { try await bucket?.save(restored: changes.map(\.key)) }
        for scope in Set(changes.map(\.key.group)) { await replicator.announce(scope) }
    }
}

extension HostedRegistry {
    fileprivate static let withoutRetention = "none"

    /// Equal for settings that delete the same names, in whatever order they are written.
    package var retentionFingerprint: String {
        guard !retention.isEmpty else { return Self.withoutRetention }
        func list(_ patterns: [TextPattern]) -> String {
            Set(patterns.map(\.text)).sorted().joined(separator: ",")
        }
        func seconds(_ period: Duration?) -> String { period.map { "\($0.components.seconds)" } ?? "" }
        let rules = retention.rules.map { rule -> String in
            [
                list(rule.repositories), list(rule.tags), rule.keepLast.map { "\($0)" } ?? "",
                seconds(rule.keepPushedWithin), seconds(rule.keepPulledWithin),
            ].joined(separator: " ")
        }
        let lines = [list(immutableTags), seconds(retention.expireUntagged)] + Set(rules).sorted()
        return String(Digest(of: lines.joined(separator: "\n").utf8).hex.prefix(16))
    }

    fileprivate func confirmation(for group: HostedGroup) -> HostedProtection {
        HostedProtection(.confirmation, in: group.scope, retentionFingerprint, label: group.description)
    }
}
