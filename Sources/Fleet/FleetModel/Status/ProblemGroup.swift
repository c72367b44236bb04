import Support

/// A problem, and the sites that have it. Messages that differ only in the names of the site and its nodes are one problem.
package struct ProblemGroup: Sendable, Equatable {
    package struct Member: Sendable, Equatable {
        package let site: String
        /// The site's nodes that its messages name, except for one that has the site's name.
        package fileprivate(set) var nodes: [String] = []
        fileprivate var messages: [String] = []

        package var text: String { nodes.isEmpty ? site : "\(site) (\(nodes.joined(separator: ", ")))" }
    }

    /// The message, with `NAME` where the sites differ.
    package let text: String
    package let members: [Member]
    /// For a rollout's failure, the end of the program's output at the first site, if it has several lines.
    package private(set) var output: String?

    /// Selects the group in a URL.
    package var id: String { Hex.encode(Array(SHA256.hash(Array(text.utf8)).prefix(6))) }

    /// Groups the messages of the sites. The problem with the most sites comes first.
    private static func groups(of sites: [FleetStatus.Site], messages: (FleetStatus.Site) -> [String])
        -> [ProblemGroup]
    {
        var found: [String: [Member]] = [:]
        var patterns: [String] = []
        for site in sites {
            for message in messages(site) {
                let (pattern, nodes) = generalize(message, of: site)
                if found[pattern] == nil { patterns.append(pattern) }
                var member = Member(site: site.name)
                if found[pattern]?.last?.site == site.name { member = found[pattern]?.popLast() ?? member }
                for node in nodes where !member.nodes.contains(node) { member.nodes.append(node) }
                if !member.messages.contains(message) { member.messages.append(message) }
                found[pattern, default: []].append(member)
            }
        }
        let groups = patterns.flatMap { pattern -> [ProblemGroup] in
            let members = found[pattern] ?? []
            let exact = members.first?.messages ?? []
            guard members.allSatisfy({ $0.messages == exact }) else {
                return [ProblemGroup(text: pattern, members: members)]
            }
            return exact.map { ProblemGroup(text: $0, members: members.map { Member(site: $0.site) }) }
        }
        return groups.sorted { $0.members.count > $1.members.count }
    }

    /// What an offline site last reported is left out, because it may no longer hold.
    package static func problems(at sites: [FleetStatus.Site]) -> [ProblemGroup] {
        groups(of: sites) { $0.state == .problem ? $0.problems : $0.warnings }
    }

    /// The reasons why a rollout has failed.
    package static func failures(of rollout: String, at sites: [FleetStatus.Site]) -> [ProblemGroup] {
        let failed = sites.filter { $0.rollouts[rollout]?.state == .failed }
        var outputs: [String: String] = [:]
        for site in failed { outputs[site.name] = site.rollouts[rollout].flatMap(output) }
        var found = groups(of: failed) { ["failed: \($0.rollouts[rollout]?.detail ?? "see the node's log")"] }
        for index in found.indices { found[index].output = outputs[found[index].members[0].site] }
        return found
    }

    /// Nil if the failure is not the program's, as when a download fails after an earlier revision's program has.
    private static func output(of progress: RolloutProgress) -> String? {
        guard let run = progress.run, let output = run.output,
            progress.detail?.hasPrefix(String(run.summary.prefix { $0 != ":" })) == true
        else { return nil }
        return output.split(whereSeparator: \.isNewline).count > 1 ? output : nil
    }

    /// Failed pulls do not count as problems of a site, because a client can ask for any name.
    package static func failedPulls(at sites: [FleetStatus.Site]) -> [ProblemGroup] {
        groups(of: sites) { $0.failedPulls.map { "clients failed to pull \($0.name): \($0.reason)" } }
    }

    /// Replaces the words that are names of the site or its nodes, and returns the nodes among them.
    private static func generalize(_ message: String, of site: FleetStatus.Site)
        -> (pattern: String, nodes: [String])
    {
        let placeholder = Array("NAME".utf8)
        // Messages use these two words in their own right.
        let names = ([site.name] + site.nodes.map(\.name)).filter { $0 != "edgenode" && $0 != "node" }
        var pattern: [UInt8] = []
        var nodes: [String] = []
        var rest = Array(message.utf8)[...]
        while let first = rest.first {
            var word = rest.prefix(while: SiteIdentity.isNameByte)
            // A period at the end belongs to the sentence.
            if word.last == UInt8(ascii: ".") { word.removeLast() }
            if word.isEmpty {
                pattern.append(first)
            } else if let name = names.first(where: { $0.utf8.elementsEqual(word) }) {
                pattern += placeholder
                if name != site.name { nodes.append(name) }
            } else {
                pattern += word
            }
            rest.removeFirst(max(1, word.count))
        }
        // Only at a site with several nodes does a problem start with its node's name.
        let prefix = placeholder + Array(": ".utf8)
        if pattern.starts(with: prefix) { pattern.removeFirst(prefix.count) }
        return (String(decoding: pattern, as: UTF8.self), nodes)
    }
}
