import Access
import OCI
import Routing

/// Finds patterns that are well formed but can never match. A rule with such a pattern silently has no
/// effect, so the content that it should block is served.
///
/// Each function returns the reason and a remedy, or nil if the pattern can match. Regular expressions are
/// always assumed to be able to match.
package struct PatternChecks {
    /// The node's registries, plus the public ones even if they are disabled.
    private let registries: [RegistryUpstream]
    private let publicNames = PublicRegistries.all.map(\.upstream.host.text)
    /// Whether the node has custom upstream registries. A mirror may have repositories that are named after
    /// other registries.
    private let hasOthers: Bool
    /// Whether any short name could be a parent's registry. The node warns later, once it knows the parent's
    /// names.
    private let hasParents: Bool

    init(_ settings: RegistrySettings) {
        registries =
            (settings.entries + PublicRegistries.all).map(\.upstream)
            + settings.hosted.map { RegistryUpstream(hosting: $0) }
        hasParents = settings.hasParents
        let known = publicNames
        hasOthers = !settings.entries.allSatisfy { known.contains($0.upstream.host.text) }
    }

    /// Checks a pattern of an access rule.
    func complaint(of pattern: ContentPattern) -> String? {
        let text = pattern.text
        if text.hasPrefix("go/") { return Self.complaint(ofModules: String(text.dropFirst(3))) }
        return text.hasPrefix("oci/") ? complaint(ofImages: String(text.dropFirst(4))) : nil
    }

    /// Checks one pattern of a policy field, without its leading `!`.
    /// - Parameter named: The patterns in the `registry` field of the same rule.
    func complaint(
        of pattern: String, in field: PolicyMatch.Field, beside named: [String]
    ) -> String? {
        switch field {
        case .registry: complaint(ofRegistries: pattern)
        case .repository: complaint(ofRepositories: pattern, beside: named)
        case .module: Self.complaint(ofModules: pattern)
        case .tag, .digest, .version: nil
        }
    }

    // MARK: modules

    /// Checks a pattern for module paths.
    package static func complaint(ofModules pattern: String) -> String? {
        if pattern.hasPrefix("re:") { return nil }
        if let scheme = pattern.firstRange(of: "://") {
            return "a module path has no URL scheme; use \"\(pattern[scheme.upperBound...])\""
        }
        if pattern.contains(",") {
            return "commas do not separate patterns; use a list, such as [\"a.example\", \"b.example\"]"
        }
        if pattern.contains(where: { $0 == ":" || $0 == "@" }) {
            return "a module path has no port or version; remove it"
        }
        if pattern.split(separator: "/").contains("...") {
            return "remove \"...\"; a pattern already covers all paths below it"
        }
        return nil
    }

    // MARK: images

    /// Checks a pattern for registry names.
    ///
    /// An unknown registry is allowed so that nodes can share rules; the node serves nothing from it. A name
    /// that looks like a misspelled public registry is rejected.
    func complaint(ofRegistries pattern: String) -> String? {
        if pattern.hasPrefix("re:") || Self.isWild(pattern) { return nil }
        if let known = registry(called: pattern) {
            return known.host.text == pattern ? nil : "use the registry's canonical name, \"\(known.host)\""
        }
        guard isRegistry(pattern[...]), (try? RegistryHost(pattern)) != nil else {
            return "it is not a registry name; use a name such as \"docker.io\""
        }
        // Short names are often similar by coincidence.
        return SpellingSuggestion.to(pattern, among: publicNames.filter { $0.count > 8 }, within: 1).map {
            "this node has no such registry; did you mean \"\($0)\"? If not, add a [[registry.upstream]] for it"
        }
    }

    /// Checks a pattern for `<registry>/<repository>`.
    func complaint(ofImages pattern: String) -> String? {
        if pattern.isEmpty || pattern.hasPrefix("re:") { return nil }
        if let scheme = pattern.firstRange(of: "://") {
            return "a registry name has no URL scheme; use \"oci/\(pattern[scheme.upperBound...])\""
        }
        let slash = pattern.firstIndex(of: "/") ?? pattern.endIndex
        guard isRegistry(pattern[..<slash]) else {
            let name = Self.official(String(pattern.prefix { $0 != ":" && $0 != "@" }))
            return "it does not start with a registry; use \"oci/docker.io/\(name)\""
        }
        if let tag = Self.tag(of: pattern[slash...]) {
            return "an access rule covers all tags of a repository; remove \"\(tag)\", or use a [[policy]]"
        }
        return complaint(ofRegistries: String(pattern[..<slash]))
    }

    /// Checks a pattern for repository names, which do not include the registry.
    /// - Parameter named: The patterns in the `registry` field of the same rule.
    func complaint(ofRepositories pattern: String, beside named: [String]) -> String? {
        if pattern.hasPrefix("re:") { return nil }
        let parts = pattern.split(separator: "/", maxSplits: 1)
        // A mirror may have a repository that is named after another registry.
        if let first = parts.first, ImageReference.isHost(first), let registry = registry(called: first),
            named.isEmpty ? !hasOthers : named.contains(registry.host.text)
        {
            let remedy = "it starts with a registry; use registry = \"\(registry.host)\""
            guard parts.count > 1 else { return remedy + " instead" }
            let rest = registry.addsLibrary ? Self.official(String(parts[1])) : String(parts[1])
            return remedy + " and repository = \"\(rest)\""
        }
        return Self.tag(of: pattern[...]).map {
            "remove \"\($0)\" and use the tag or digest field instead"
        }
    }

    private func registry(called name: some StringProtocol) -> RegistryUpstream? {
        let name = name.lowercased()
        return registries.first { $0.host.text == name || $0.aliases.contains { $0.text == name } }
    }

    /// Whether the first segment of an image name is a registry, or could be one if it has wildcards.
    private func isRegistry(_ part: Substring) -> Bool {
        let host = part.prefix { $0 != ":" && $0 != "@" }
        if Self.isWild(host) || ImageReference.isHost(host) || registry(called: part) != nil { return true }
        // Without a dot and without parents, only a port distinguishes a registry from an image with a tag.
        return (host.endIndex < part.endIndex || hasParents && part != "library")
            && (try? RegistryHost(part)) != nil
    }

    private static func isWild(_ text: some StringProtocol) -> Bool { text.contains { "*?[\\".contains($0) } }

    /// The tag or digest after a repository name, including its separator.
    private static func tag(of name: Substring) -> Substring? {
        name.firstIndex { $0 == ":" || $0 == "@" }.map { name[$0...] }
    }

    /// Expands a Docker Hub name: a name with one segment is an official image.
    private static func official(_ name: String) -> String { name.contains("/") ? name : "library/" + name }
}
