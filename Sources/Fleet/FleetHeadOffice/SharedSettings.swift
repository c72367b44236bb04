import Access
import FeatureSettings
import NodeConfig
import OCI
import Routing
import Support

/// Digests of the settings that should be equal on all head office nodes, by the name that messages use.
struct SharedSettings: Codable, Sendable {
    private var digests: [String: String] = [:]

    init(_ configuration: NodeConfiguration) {
        let access = configuration.access.settings
        set("[[access.token]]", access.tokens.map { "\($0.name) \($0.role.name) \($0.digest)" }.sorted())
        // The hashes of one password differ by their salt.
        set("[[access.user]]", access.users.map { "\($0.name) \($0.role.name)" }.sorted())
        set(
            "[[access.rule]]",
            access.rules.map { "\($0.content.map(\.text)) \($0.who.map { "\($0)" }) \($0.grant.rawValue)" })
        set(
            "[[access.oidc]]",
            configuration.access.identity.providers.map { "\($0.name) \($0.issuer)" }.sorted())
        set("access.status", ["\(access.showsStatusToAnyone)"])
        set("access.site_allow", access.sitePatterns.map(\.text).sorted())
        set(
            "the push and pull lists",
            access.lists.map { "\($0.table) \($0.readers.map { "\($0)" }) \($0.pushers.map { "\($0)" })" }
                .sorted())
        set(
            "[[registry.upstream]]",
            configuration.registry.entries.filter(\.hasOwnWay).map {
                "\($0.upstream.host.text) \($0.secret != nil)"
            }
            .sorted())
        set("go.private", configuration.go.private.patterns.map(\.text).sorted())
        set("[[policy]]", configuration.policy.map { "\($0.registries.sorted()) \(Self.summary(of: $0))" })
    }

    private static func summary(of entry: PolicyEntry) -> String {
        switch entry.rule.action {
        case .allow: return "allow"
        case .deny: return "deny"
        case .ask: return "ask"
        case .require:
            guard let needs = entry.requirements else { return "require" }
            return "\(needs.keyFiles.count) \(needs.identities.count) \(needs.minimumAge ?? .zero) "
                + "\(needs.deniesVulnerable) \(needs.isReportOnly)"
        }
    }

    /// Returns the names of the settings that differ, or nil if none does. A setting that only one of the two nodes
    /// announces does not count.
    func differences(from other: SharedSettings?) -> String? {
        let names = digests.keys.sorted().filter { other?.digests[$0] ?? digests[$0] != digests[$0] }
        return names.isEmpty ? nil : names.joined(separator: ", ")
    }

    mutating func set(_ name: String, _ values: [String]) {
        digests[name] = String(Digest(of: values.joined(separator: "\n").utf8).hex.prefix(16))
    }
}
