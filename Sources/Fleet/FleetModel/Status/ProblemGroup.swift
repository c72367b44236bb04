import Problems
import Support

/// A problem, and the sites that have it.
package struct ProblemGroup: Sendable, Equatable {
    package struct Member: Sendable, Equatable {
        package let site: String
        /// The nodes that have the problem, if the site has several.
        package fileprivate(set) var nodes: [String] = []

        package var text: String { nodes.isEmpty ? site : "\(site) (\(nodes.joined(separator: ", ")))" }
    }

    /// One problem of one site.
    private typealias Entry = (site: String, item: SiteProblem)

    /// The whole text and remedy, or the code's summary if the group has variants.
    package let text: String
    package let members: [Member]
    /// One group for each set of facts, the largest first. Empty if all members have the same facts.
    package private(set) var variants: [ProblemGroup] = []
    /// For a rollout's failure, the end of the program's output at the first site, if it has several lines.
    package private(set) var output: String?

    /// Selects the group in a URL.
    package var id: String { Hex.encode(Array(SHA256.hash(Array(text.utf8)).prefix(6))) }

    /// Returns one group for each code: the most severe first, and then the one with the most sites.
    package static func problems(at sites: [FleetStatus.Site]) -> [ProblemGroup] {
        let entries: [Entry] = sites.flatMap { site in
            (site.state == .offline ? site.observedProblems : site.problems).map { (site.name, $0) }
        }
        let groups = partition(entries) { [$0.item.problem.code, $0.item.severity.rawValue] }.map {
            (severity: $0[0].item.severity, group: group(ofCode: $0))
        }
        return groups.sorted { ($0.severity, $0.group.members.count) > ($1.severity, $1.group.members.count) }
            .map(\.group)
    }

    private static func group(ofCode entries: [Entry]) -> ProblemGroup {
        let variants = partition(entries) { Variant($0.item.problem) }.map {
            ProblemGroup(text: sharedText(of: $0), members: members(of: $0))
        }
        guard variants.count > 1 else { return variants[0] }
        let newest = newest(of: entries)
        let summary = newest.problem.definition?.summary ?? newest.problem.code
        return ProblemGroup(
            text: newest.label + summary, members: members(of: entries), variants: largestFirst(variants))
    }

    /// Problems of one code share a line if they agree in this.
    private struct Variant: Hashable {
        let subject: String
        let facts: [String: String]
        let hasSiteRemedy: Bool

        init(_ problem: Problem) {
            subject = problem.subject
            facts = problem.facts
            hasSiteRemedy = problem.remedy != problem.worded(for: nil).remedy
        }
    }

    /// A remedy that differs between the sites is worded for `SITE` and `NODE`.
    private static func sharedText(of entries: [Entry]) -> String {
        let newest = newest(of: entries)
        if entries.allSatisfy({ $0.item.problem.remedy == newest.problem.remedy }) {
            return newest.label + newest.problem.description
        }
        return newest.label + newest.problem.worded(for: placeholder(for: entries.map(\.site))).description
    }

    private static func newest(of entries: [Entry]) -> SiteProblem {
        entries.map(\.item).max { $0.problem.since ?? 0 < $1.problem.since ?? 0 } ?? entries[0].item
    }

    private static func members(of entries: [Entry]) -> [Member] {
        partition(entries, by: \.site).map {
            Member(site: $0[0].site, nodes: Set($0.compactMap(\.item.node)).sorted())
        }
    }

    /// The reasons why a rollout has failed.
    package static func failures(of rollout: String, at sites: [FleetStatus.Site]) -> [ProblemGroup] {
        let failed = sites.compactMap { site in site.rollouts[rollout].map { (site: site.name, progress: $0) }
        }
        .filter { $0.progress.state == .failed }
        let groups = partition(failed, by: \.progress.detail).map { equal in
            ProblemGroup(
                text: "failed: \(equal[0].progress.detail ?? "see the node's log")",
                members: equal.map { Member(site: $0.site) }, output: output(of: equal[0].progress))
        }
        return largestFirst(groups)
    }

    /// Nil if the failure is not the program's, as when a download fails after an earlier revision's program has.
    private static func output(of progress: RolloutProgress) -> String? {
        guard let run = progress.run, let output = run.output, progress.detail == run.summary else {
            return nil
        }
        return output.split(whereSeparator: \.isNewline).count > 1 ? output : nil
    }

    /// Failed pulls do not count as problems of a site, because a client can ask for any name.
    package static func failedPulls(at sites: [FleetStatus.Site]) -> [ProblemGroup] {
        let entries = sites.flatMap { site in site.failedPulls.map { (site: site.name, pull: $0) } }
        let parts = partition(entries) { entry -> [String?] in
            let hasSiteRemedy = entry.pull.remedy != entry.pull.worded(for: nil).remedy
            return [
                entry.pull.name, entry.pull.reason, entry.pull.code, entry.pull.pattern, "\(hasSiteRemedy)",
            ]
        }
        let groups = parts.map { equal in
            var pull = equal[0].pull
            if equal.contains(where: { $0.pull.remedy != pull.remedy }) {
                pull.remedy = pull.worded(for: placeholder(for: equal.map(\.site))).remedy
            }
            return ProblemGroup(
                text: "clients failed to pull \(pull.name): \(pull.explanation)",
                members: partition(equal, by: \.site).map { Member(site: $0[0].site) })
        }
        return largestFirst(groups)
    }

    /// Stands for several nodes in a remedy.
    private static func placeholder(for sites: [String]) -> Problem.SiteNode {
        Problem.SiteNode(site: Set(sites).count == 1 ? sites[0] : "SITE", node: "NODE")
    }

    private static func largestFirst(_ groups: [ProblemGroup]) -> [ProblemGroup] {
        groups.sorted { $0.members.count > $1.members.count }
    }

    /// Returns the elements with equal keys, in the order of their first appearance. No part is empty.
    private static func partition<Element, Key: Hashable>(_ elements: [Element], by key: (Element) -> Key)
        -> [[Element]]
    {
        var positions: [Key: Int] = [:]
        var parts: [[Element]] = []
        for element in elements {
            if let position = positions[key(element)] {
                parts[position].append(element)
            } else {
                positions[key(element)] = parts.count
                parts.append([element])
            }
        }
        return parts
    }
}
