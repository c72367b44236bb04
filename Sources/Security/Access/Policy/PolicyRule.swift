import GoModule
import Support

/// A policy rule: the subjects that it matches and the action to take.
public struct PolicyRule: Sendable, Equatable {
    public enum Action: Sendable, Equatable {
        case allow
        /// `reason` is shown to the client.
        case deny(reason: String)
        case ask(PolicyWebhook)
        /// Decides nothing, but the content must pass the rule's checks unless an earlier rule has allowed it.
        /// - Parameter hidesVersions: whether the checks apply to lists of versions.
        case require(hidesVersions: Bool)
    }

    public var match: PolicyMatch
    public var action: Action

    public init(_ match: PolicyMatch, _ action: Action) {
        self.match = match
        self.action = action
    }
}

/// The condition of a policy rule. A subject matches if every specified field matches. A field that the
/// subject lacks (the tag of a request by digest, the version of a list) matches no pattern.
///
/// A rule with registry, repository, tag or digest applies to images, a rule with module or version applies
/// to modules, and a rule without fields applies to everything.
public struct PolicyMatch: Sendable, Equatable {
    private var registry: FieldPatterns?
    private var repository: FieldPatterns?
    private var tag: FieldPatterns?
    private var digest: FieldPatterns?
    private var module: FieldPatterns?
    private var version: FieldPatterns?

    /// Matches every subject.
    public init() {}

    /// A field of a subject that a rule can match.
    public enum Field: String, Sendable, CaseIterable {
        case registry, repository, tag, digest, module, version
    }

    /// Restricts the rule to subjects whose `field` matches one of `patterns`.
    /// - Throws: `PolicyPatternError` for the first invalid pattern.
    public mutating func restrict(_ field: Field, to patterns: [String]) throws(PolicyPatternError) {
        switch field {
        case .registry: registry = try FieldPatterns(patterns, .text)
        case .repository: repository = try FieldPatterns(patterns, .path)
        case .tag: tag = try FieldPatterns(patterns, .text)
        case .digest: digest = try FieldPatterns(patterns, .text)
        case .module: module = try FieldPatterns(patterns, .path)
        case .version: version = try FieldPatterns(patterns, .text)
        }
    }

    /// Whether the rule has both image and module fields, so that nothing can match.
    public var isContradictory: Bool { speaksOfImages && speaksOfModules }

    private var speaksOfImages: Bool { registry != nil || repository != nil || tag != nil || digest != nil }
    private var speaksOfModules: Bool { module != nil || version != nil }

    /// Returns whether the rule matches only some versions of a module.
    func isVersionSpecific(of path: ModulePath) -> Bool {
        version != nil && !speaksOfImages && Self.matches(module, path.text)
    }

    private subscript(field: Field) -> FieldPatterns? {
        switch field {
        case .registry: registry
        case .repository: repository
        case .tag: tag
        case .digest: digest
        case .module: module
        case .version: version
        }
    }

    /// The prefixes under which a `RuleTable` indexes the rule.
    var filings: [RuleTable<Field>.Filing] {
        if isContradictory { return [] }
        let named = Field.allCases.compactMap { field in
            self[field].map { $0.beginnings.map { RuleTable<Field>.Beginning(field: field, text: $0) } }
        }
        return named.isEmpty ? [[.init(field: .registry, text: []), .init(field: .module, text: [])]] : named
    }

    /// Whether matching a subject may be slow.
    package var isSlow: Bool { Field.allCases.contains { self[$0]?.hasExpressions ?? false } }

    package func covers(_ subject: PolicySubject) -> Bool {
        switch subject {
        case .image(let repository, let tag, let digest):
            !speaksOfModules && Self.matches(registry, repository.registry.text)
                && Self.matches(self.repository, repository.name.text) && Self.matches(self.tag, tag?.text)
                && Self.matches(self.digest, digest?.description)
        case .module(let path, let version):
            !speaksOfImages && Self.matches(module, path.text) && Self.matches(self.version, version?.text)
        }
    }

    /// `text` is an autoclosure because most rules name few fields.
    private static func matches(_ patterns: FieldPatterns?, _ text: @autoclosure () -> String?) -> Bool {
        guard let patterns else { return true }
        return text().map { patterns.matches($0) } ?? false
    }
}

extension PolicySubject {
    /// Returns the text that a field's patterns are matched against, or nil if the subject lacks the field.
    package func text(of field: PolicyMatch.Field) -> String? {
        switch (self, field) {
        case (.image(let repository, _, _), .registry): repository.registry.text
        case (.image(let repository, _, _), .repository): repository.name.text
        case (.image(_, let tag, _), .tag): tag?.text
        case (.image(_, _, let digest), .digest): digest?.description
        case (.module(let path, _), .module): path.text
        case (.module(_, let version), .version): version?.text
        case (.image, .module), (.image, .version), (.module, _): nil
        }
    }
}
