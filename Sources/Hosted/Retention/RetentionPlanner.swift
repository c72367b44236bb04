import HostedLog
import OCI
import Routing
import Support

/// Decides which tags and manifests of one repository a policy deletes (docs/hosting/hosting.md). It has no clock
/// or I/O. For each rule, it sorts the tags twice; all other work is linear.
package struct RetentionPlanner: Sendable {
    /// The current time in milliseconds since 1970.
    package struct Now: Sendable {
        /// By the system clock, which may have jumped.
        package let wall: Int64
        /// By the store's age clock, which follows the system clock slowly.
        package let steady: Int64

        package init(wall: Int64, steady: Int64) { (self.wall, self.steady) = (wall, steady) }
    }

    package struct Plan: Sendable {
        /// The nodes of the graph to delete.
        package let deleted: [Int]
        /// The reason for each of them.
        package let reasons: [String]
        /// The repository's new entry of `RetentionJournal.unreferenced`.
        package let unreferenced: [UInt64: Int64]
    }

    /// How long a platform that was used without its index counts as part of a new push, in milliseconds.
    private static let reusePeriod: Int64 = 3_600_000
    /// A platform that is used within this many milliseconds after its index is being pulled through that index.
    private static let pullDuration: Int64 = 60_000
    /// The longest that a push is assumed to take, in milliseconds.
    private static let pushDuration: Int64 = 86_400_000

    package let graph: RetentionGraph
    private let registry: HostedRegistry
    private let journal: RetentionJournal
    private let now: Now

    package init(_ graph: RetentionGraph, registry: HostedRegistry, journal: RetentionJournal, now: Now) {
        (self.graph, self.registry, self.journal, self.now) = (graph, registry, journal, now)
    }

    /// - Parameter candidates: the only nodes that may be deleted, because `usage` covers no others; nil for all.
    package func plan(usage: ImageUsage, among candidates: Set<Int>? = nil) -> Plan {
        let (nodes, pins) = (graph.nodes, PinSet(usage.pins))
        var isKept = nodes.map { node in
            !pins.pins(of: node.key).isEmpty
                || node.tag.map { tag in registry.immutableTags.contains { $0.matches(tag) } } ?? false
        }
        let tags = nodes.indices.filter {
            nodes[$0].tag != nil && !graph.isSignature[$0] && !nodes[$0].isOrphan
        }
        var reasons = expiredTags(among: tags.filter { nodes[$0].signed == nil }, usage)

        let isReferenced = graph.reach(from: tags)
        let earlier = journal.unreferenced[graph.repository] ?? [:]
        var unreferenced: [UInt64: Int64] = [:]
        for number in nodes.indices where !isReferenced[number] && !graph.isSignature[number] {
            guard let limit = registry.retention.expireUntagged else {
                isKept[number] = true
                continue
            }
            let (node, mark) = (nodes[number], nodes[number].mark)
            let since = min(earlier[mark] ?? now.steady, now.steady)
            unreferenced[mark] = since
            let mayBePartOfPush = usage.isPushing && age(of: node) < Self.pushDuration
            if min(now.steady - since, idle(node, usage)) < limit.inMilliseconds || mayBePartOfPush {
                isKept[number] = true
            } else {
                let state = node.tag == nil ? "untagged" : "a signature of a deleted image"
                reasons[number] = "\(state), and not pulled, for more than \(limit.text) (expire_untagged)"
            }
        }
        if let candidates {
            for number in nodes.indices where !candidates.contains(number) { isKept[number] = true }
        }

        func deletions() -> [Int] {
            graph.deletions(from: Array(reasons.keys), isForced: false) { isKept[$0] }
        }
        var deleted = deletions()
        let postponed = indexesWithReusedPlatforms(among: deleted, usage)
        if !postponed.isEmpty {
            // The tags stay too. Otherwise nothing would delete the index later.
            for number in deleted where postponed.contains(nodes[number].digest) { isKept[number] = true }
            deleted = deletions()
        }
        return Plan(deleted: deleted, reasons: explain(deleted, reasons), unreferenced: unreferenced)
    }

    /// Returns the tags that some rule matches and no rule keeps, with the reasons.
    private func expiredTags(among tags: [Int], _ usage: ImageUsage) -> [Int: String] {
        let nodes = graph.nodes
        let path = String(graph.repository.dropFirst(registry.host.text.count + 1))
        var (reasons, kept) = ([Int: String](), Set<Int>())
        for (index, rule) in registry.retention.rules.enumerated()
        where rule.repositories.contains(where: { $0.matches(path) }) {
            let matching = tags.filter { number in rule.tags.contains { $0.matches(nodes[number].tag ?? "") }
            }
            if let count = rule.keepLast {
                // All nodes agree on the order of timestamps. The order of arrival is right even if a clock was wrong.
                kept.formUnion(
                    matching.sorted {
                        (nodes[$0].pushed, nodes[$0].tag ?? "") < (nodes[$1].pushed, nodes[$1].tag ?? "")
                    }.suffix(count))
                kept.formUnion(matching.sorted { nodes[$0].position < nodes[$1].position }.suffix(count))
            }
            let reason = "rule \(index + 1): \(rule.failedConditions)"
            for number in matching {
                if let limit = rule.keepPushedWithin, age(of: nodes[number]) < limit.inMilliseconds {
                    kept.insert(number)
                }
                if let limit = rule.keepPulledWithin, idle(nodes[number], usage) < limit.inMilliseconds {
                    kept.insert(number)
                }
                reasons[number] = reasons[number].map { "\($0); \(reason)" } ?? reason
            }
        }
        return reasons.filter { !kept.contains($0.key) }
    }

    /// Returns the indexes with a platform that a client has just pushed again or asked for on its own. A push of a new
    /// index that shares the platform begins that way.
    private func indexesWithReusedPlatforms(among deleted: [Int], _ usage: ImageUsage) -> Set<Digest> {
        let isDeleted = Set(deleted)
        let indexes = deleted.map { graph.nodes[$0] }.filter { index in
            (index.manifest?.children ?? []).contains { digest in
                guard let number = graph.number(of: digest), isDeleted.contains(number) else { return false }
                let (platform, unused) = (graph.nodes[number], idle(graph.nodes[number], usage))
                return platform.pushed > index.pushed && age(of: platform) < Self.reusePeriod
                    || unused < Self.reusePeriod && unused + Self.pullDuration < idle(index, usage)
            }
        }
        return Set(indexes.map(\.digest))
    }

    /// Gives each node without a reason of its own the name of a deleted node that leads to it.
    private func explain(_ deleted: [Int], _ own: [Int: String]) -> [String] {
        var reasons = own
        for number in deleted {
            for next in graph.edges[number] where reasons[next] == nil {
                let source = graph.nodes[number]
                let role = source.tag != nil ? "manifest" : graph.isSignature[next] ? "signature" : "platform"
                reasons[next] = "\(role) of \(source.key)"
            }
        }
        return deleted.map { reasons[$0] ?? "" }
    }

    /// Returns the milliseconds since a push. Neither a clock that was behind at the push nor one that is ahead now
    /// can inflate it.
    private func age(of node: RetentionGraph.Node) -> Int64 {
        let age = min(now.wall, now.steady) - node.pushed
        return max(0, journal.time(before: node.position).map { min(age, now.steady - $0) } ?? age)
    }

    /// Returns the milliseconds since a manifest was last pulled or pushed at any node.
    private func idle(_ node: RetentionGraph.Node, _ usage: ImageUsage) -> Int64 {
        min(usage.idle[node.digest] ?? .max, age(of: node))
    }
}

extension RetentionPolicy.Rule {
    fileprivate var failedConditions: String {
        let conditions: [String?] = [
            keepLast.map { "not among the last \($0) tags" },
            keepPushedWithin.map { "not pushed within \($0.text)" },
            keepPulledWithin.map { "not pulled within \($0.text)" },
        ]
        return conditions.compactMap(\.self).joined(separator: ", ")
    }
}

extension Duration {
    fileprivate var inMilliseconds: Int64 {
        components.seconds * 1000 + components.attoseconds / 1_000_000_000_000_000
    }

    /// The duration in the largest unit that divides it, as in a configuration file.
    fileprivate var text: String {
        let units: [(size: Int64, name: String)] = [
            (86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1000, "s"),
        ]
        let unit = units.first { inMilliseconds.isMultiple(of: $0.size) } ?? (size: 1, name: "ms")
        return "\(inMilliseconds / unit.size)\(unit.name)"
    }
}
