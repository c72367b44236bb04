/// The rewrite rules that apply to a repository name on its way upstream: one stage for each node that has
/// rules, nearest first.
package struct RewriteChain: Sendable, Equatable {
    static let stageLimit = 16
    private static let candidateLimit = 64

    package let stages: [[RepositoryRewrite]]

    /// Empty and repeated stages are left out.
    package init(_ stages: [[RepositoryRewrite]] = []) {
        var distinct: [[RepositoryRewrite]] = []
        for stage in stages where !stage.isEmpty && !distinct.contains(stage) { distinct.append(stage) }
        self.stages = Array(distinct.prefix(Self.stageLimit))
    }

    /// Applies the first matching rule of each stage. Nodes that share their configuration apply a rule once.
    /// - Parameter first: a stage that comes before the others.
    package func applied(to name: String, after first: [RepositoryRewrite] = []) -> String {
        if stages.isEmpty, first.isEmpty { return name }
        var name = name
        var used: [RepositoryRewrite] = []
        for stage in [first] + stages where !used.contains(where: stage.contains) {
            for rule in stage {
                guard let rewritten = rule.applied(to: name) else { continue }
                name = rewritten
                used.append(rule)
                break
            }
        }
        return name
    }

    /// Returns a name that the chain rewrites to `canonical`, or `canonical` itself if there is none.
    ///
    /// A parent rewrites every requested name, so a request must not use the already rewritten name.
    package func source(of canonical: String) -> String {
        if applied(to: canonical) == canonical { return canonical }
        var candidates = [canonical]
        for stage in stages.reversed() {
            let earlier = candidates.flatMap { name in stage.compactMap { $0.source(of: name) } }
            candidates = Array((candidates + earlier).prefix(Self.candidateLimit))
        }
        return candidates.first { applied(to: $0) == canonical } ?? canonical
    }
}

extension RepositoryRewrite {
    /// Returns a name that the rule could have rewritten to `name`. A wildcard whose match the rule discards
    /// is filled with arbitrary text.
    fileprivate func source(of name: String) -> String? {
        guard var source = RepositoryRewrite(from: to, to: from).applied(to: name) else { return nil }
        source.replace("*", with: "x")
        return source
    }
}
