import Support

/// The access rules, indexed so that the cost of a lookup does not depend on the number of rules or of names
/// in them.
struct CompiledAccess: Sendable {
    private enum Field: Hashable, Sendable {
        case module, repository, user, token
    }

    private let rules: [Rule]
    private let table: RuleTable<Field>

    init(_ rules: [AccessRule]) {
        self.rules = rules.map { Rule($0) }
        table = RuleTable(self.rules.map(\.filings), isSlow: self.rules.contains(where: \.isSlow))
    }

    /// Returns the index of the first rule that matches both the client and the content.
    /// - Parameter principal: nil for an anonymous client.
    func firstRule(for principal: Principal?, of content: Content) -> Int? {
        table.first(for: Query(principal: principal, content: content)) { field in
            switch (field, content) {
            case (.module, .module(let path)): path
            case (.repository, .repository(let path)): path
            case (.user, _): principal?.kind == .user ? principal?.name : nil
            case (.token, _): principal?.kind == .token ? principal?.name : nil
            case (.module, .repository), (.repository, .module): nil
            }
        } where: { number in
            matches(number, principal, content)
        }
    }

    func matches(_ location: Int, _ principal: Principal?, _ content: Content) -> Bool {
        rules[location].includes(principal) && rules[location].covers(content)
    }

    /// Returns whether a rule covers everything of the content's kind: all modules, or all images.
    func coversAll(_ location: Int, like content: Content) -> Bool {
        switch content {
        case .module: rules[location].hasAllModules
        case .repository: rules[location].hasAllRepositories
        }
    }

    /// Returns the indices of the rules that match the content, for any client.
    func locations(speakingOf content: Content) -> [Int] {
        rules.indices.filter { rules[$0].covers(content) }
    }

    /// Content that rules can match, identified by its full path.
    enum Content: Hashable, Sendable {
        case module(String)
        case repository(String)

        init?(_ resource: AccessResource) {
            switch resource {
            case .module(let path): self = .module(path.text)
            case .repository(let repository): self = .repository(repository.description)
            case .registry, .node: return nil
            }
        }
    }

    private struct Query: Hashable {
        let principal: Principal?
        let content: Content
    }

    private struct Rule: Sendable {
        private var isForAnyone = false
        private var roles: [AccessRole] = []
        private var users: Set<String> = []
        private var tokens: Set<String> = []
        private var labels: [TextPattern] = []
        private(set) var hasAllModules = false
        private(set) var hasAllRepositories = false
        private let modules: PatternList<PathPattern>
        private let repositories: PatternList<PathPattern>

        init(_ rule: AccessRule) {
            var (modules, repositories): ([PathPattern], [PathPattern]) = ([], [])
            for pattern in rule.content {
                switch pattern.form {
                case .everything: (hasAllModules, hasAllRepositories) = (true, true)
                case .modules(nil): hasAllModules = true
                case .modules where pattern.isBlanket: hasAllModules = true
                case .repositories where pattern.isBlanket: hasAllRepositories = true
                case .modules(let pattern?): modules.append(pattern)
                case .repositories(nil): hasAllRepositories = true
                case .repositories(let pattern?): repositories.append(pattern)
                }
            }
            (self.modules, self.repositories) = (PatternList(modules), PatternList(repositories))
            for who in rule.who {
                switch who {
                case .anyone: isForAnyone = true
                case .users: roles.append(.viewer)
                case .role(let least): roles.append(least)
                case .user(let name): users.insert(name)
                case .token(let name): tokens.insert(name)
                case .label(let pattern): labels.append(TextPattern(pattern))
                }
            }
        }

        func includes(_ principal: Principal?) -> Bool {
            if isForAnyone { return true }
            guard let principal else { return false }
            if roles.contains(where: principal.has)
                || labels.contains(where: { principal.labels.contains(where: $0.matches) })
            {
                return true
            }
            return principal.kind == .user
                ? users.contains(principal.name) : principal.kind == .token && tokens.contains(principal.name)
        }

        func covers(_ content: Content) -> Bool {
            switch content {
            case .module(let path): hasAllModules || modules.matches(path)
            case .repository(let path): hasAllRepositories || repositories.matches(path)
            }
        }

        var isSlow: Bool { (modules.patterns + repositories.patterns).contains(where: \.isExpression) }

        /// The index keys of the rule: its content and, if it applies only to named clients, their names.
        var filings: [RuleTable<Field>.Filing] {
            let ofModules = hasAllModules ? [[]] : modules.patterns.map(\.beginning)
            let ofRepositories = hasAllRepositories ? [[]] : repositories.patterns.map(\.beginning)
            let byContent =
                ofModules.map { RuleTable<Field>.Beginning(field: .module, text: $0) }
                + ofRepositories.map { RuleTable<Field>.Beginning(field: .repository, text: $0) }
            if isForAnyone || !roles.isEmpty || !labels.isEmpty { return [byContent] }
            let byName =
                users.map { RuleTable<Field>.Beginning(field: .user, text: Array($0.utf8)) }
                + tokens.map { RuleTable<Field>.Beginning(field: .token, text: Array($0.utf8)) }
            return [byContent, byName]
        }
    }
}
