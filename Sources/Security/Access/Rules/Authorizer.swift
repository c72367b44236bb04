import Support

/// What a caller wants to do with a repository or a module.
public enum AccessAction: Sendable, CaseIterable {
    case pull
    case push
    /// Delete hosted tags, manifests and blobs.
    case delete
    /// Remove cached content.
    case admin
}

/// Decides what a caller may do with a repository or a module (docs/access.md).
///
/// This is the only place where rules, lists and roles are combined. It has no side effects.
struct Authorizer: Sendable {
    struct Rights: Sendable, Equatable {
        var mayPull = false
        var includesPrivate = false
        var mayPush = false
        var mayDelete = false
        var mayAdminister = false
        /// The label pattern of a rule that has reduced the rights because it might apply to the caller.
        var assumedLabel: String?

        fileprivate func intersection(_ other: Rights) -> Rights {
            Rights(
                mayPull: mayPull && other.mayPull, includesPrivate: includesPrivate && other.includesPrivate,
                mayPush: mayPush && other.mayPush, mayDelete: mayDelete && other.mayDelete,
                mayAdminister: mayAdminister && other.mayAdminister, assumedLabel: assumedLabel)
        }
    }

    private let rules: [AccessRule]
    private let compiled: CompiledAccess
    private let lists: [AccessList]

    init(rules: [AccessRule], lists: [AccessList]) {
        (self.rules, self.lists, compiled) = (rules, lists, CompiledAccess(rules))
    }

    /// A caller with unknown labels gets only the rights that it would have both with and without them.
    /// - Parameter principal: nil for a caller that is neither a user nor a token of this node.
    /// - Parameter rolledOut: for a site, the access to the resource that its rollouts need.
    func rights(of principal: Principal?, on resource: AccessResource, rolledOut: AccessRule.Grant = .nothing)
        -> Rights
    {
        var rights = rightsByKnownLabels(of: principal, on: resource, rolledOut)
        guard let principal, !principal.unknownLabels.isEmpty, let content = CompiledAccess.Content(resource)
        else { return rights }
        for label in compiled.locations(speakingOf: content).flatMap({ rules[$0].who }).compactMap(\.label)
        where principal.mayHave(label) {
            // Every pattern matches its own text.
            var assumed = principal
            assumed.labels.append(label)
            let reduced = rights.intersection(rightsByKnownLabels(of: assumed, on: resource, rolledOut))
            guard reduced != rights else { continue }
            rights = reduced
            rights.assumedLabel = label
        }
        return rights
    }

    private func rightsByKnownLabels(
        of principal: Principal?, on resource: AccessResource, _ rolledOut: AccessRule.Grant
    ) -> Rights {
        let isOperator = principal?.has(.operator) == true
        if rules.isEmpty, lists.isEmpty {
            return Rights(mayPull: true, includesPrivate: rolledOut == .private, mayAdminister: isOperator)
        }
        guard let content = CompiledAccess.Content(resource) else { return Rights() }
        let location = rules.isEmpty ? nil : compiled.firstRule(for: principal, of: content)
        let grant = location.map { rules[$0].grant } ?? .public
        var rights = Rights(
            mayPull: grant.includes(.public), includesPrivate: grant.includes(.private),
            mayPush: grant.includes(.push), mayDelete: grant.includes(.delete))
        if grant != .nothing || location.map({ isDefaultDenial($0, principal, content) }) == true {
            // After a default denial, only entries that name users, tokens or roles apply.
            func names(_ who: [AccessRule.Audience]) -> Bool {
                who.contains { $0.includes(principal) && (grant != .nothing || $0 != .anyone) }
            }
            if rolledOut != .nothing,
                !lists.contains(where: { $0.covers(resource) && $0.readers.contains(where: \.namesSites) })
            {
                rights.mayPull = true
                if rolledOut == .private { rights.includesPrivate = true }
            }
            var isFirst = true
            for list in lists where list.covers(resource) {
                if names(list.readers), !limitsToPublic(location, list, content) {
                    (rights.mayPull, rights.includesPrivate) = (true, true)
                }
                // Of several [[go.hosted]] that match a module, the first one hosts it.
                guard isFirst else { continue }
                isFirst = false
                if names(list.pushers) { (rights.mayPull, rights.mayPush) = (true, true) }
                if names(list.deleters) { rights.mayDelete = true }
            }
        }
        // A rule that names a site is exact, so that it can withhold what sites get by default.
        if principal?.kind == .site, grant == .public, let location,
            rules[location].who.contains(where: { $0.namesSites && $0.includes(principal) })
        {
            rights.includesPrivate = false
        }
        rights.mayAdminister = rights.mayPull && isOperator
        return rights
    }

    /// Returns whether a denial only closes the node by default (`anyone` gets `nothing` of all images or all
    /// modules), and no later rule denies this caller or this content in particular.
    private func isDefaultDenial(
        _ location: Int, _ principal: Principal?, _ content: CompiledAccess.Content
    ) -> Bool {
        func isBlanket(_ location: Int) -> Bool {
            compiled.coversAll(location, like: content) && rules[location].who.contains(.anyone)
        }
        guard principal != nil, isBlanket(location) else { return false }
        let later = rules.indices[(location + 1)...].first {
            compiled.matches($0, principal, content) && !isBlanket($0)
        }
        return later.map { rules[$0].grant != .nothing } ?? true
    }

    /// Returns whether a rule for specific repositories denies this caller the use of the node's upstream
    /// credentials.
    private func limitsToPublic(_ location: Int?, _ list: AccessList, _ content: CompiledAccess.Content)
        -> Bool
    {
        guard let location, case .pushThrough = list.scope else { return false }
        return rules[location].grant == .public && !compiled.coversAll(location, like: content)
    }

    /// Rules and lists as one sequence in which the first match decides on pulls. It is used to describe
    /// whole registries and audiences, never to decide on a request.
    var summary: [AccessRule] {
        let lastDenial = rules.lastIndex { rule in
            rule.grant == .nothing
                && !(rule.who.contains(.anyone) && rule.content.contains(where: \.isBlanket))
        }
        var summary = rules
        summary.insert(contentsOf: lists.map(\.readRule), at: lastDenial.map { $0 + 1 } ?? 0)
        return summary
    }
}

extension Principal {
    /// Returns whether a label pattern might match one of the unknown labels.
    func mayHave(_ pattern: String) -> Bool {
        unknownLabels.contains { TextPattern(pattern).mayMatch(prefix: $0) }
    }
}

extension AccessRule.Audience {
    package func includes(_ principal: Principal?) -> Bool {
        switch self {
        case .anyone: true
        case .users: principal?.role != nil
        case .role(let least): principal?.has(least) == true
        case .user(let name): principal?.kind == .user && principal?.name == name
        case .token(let name): principal?.kind == .token && principal?.name == name
        case .label(let pattern): principal?.labels.contains(where: TextPattern(pattern).matches) == true
        }
    }
}
