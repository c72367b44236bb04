import Access
import GoModule
import OCI

/// The private sources that a node's own settings give it, which the head office must not open to anyone
/// (Sources/Fleet/enrollment.md).
struct OwnSources {
    /// The head office's hosted content without what may be the node's own, as patterns of access rules.
    private(set) var grantable: [String] = []
    /// The names that both the head office and the node's own settings give to a registry.
    private(set) var contestedRegistries: [String] = []
    /// The node's own private modules, as patterns of access rules.
    private let modules: [String]

    /// Returns nil if the node has no such sources, or leaves them to the head office.
    /// - Parameter own: the configuration without the distributed settings and the site's layer.
    init?(_ own: NodeConfiguration, site: NodeMode.Site) {
        guard own.hasOwnSources || own.hasOwnCredentials, !own.provided.hasUnrestrictedSettings else {
            return nil
        }
        // Without a module proxy of its own, the other modules of `go.private` come from the head office.
        let patterns: [ModulePattern] =
            own.hasOwnModuleProxy
            ? own.go.private.patterns
            : own.go.git.flatMap(\.modules.patterns) + own.go.hosted.flatMap(\.modules.patterns)
        modules = patterns.map { (try? ContentPattern("go/\($0.text)"))?.text ?? "go" }
        guard case .enrolled(let enrollment) = site else { return }
        let registries =
            own.registry.hosted.map(\.host) + own.registry.entries.filter(\.hasOwnWay).map(\.upstream.host)
        // Any module that was fetched with a login is private, so no pattern can except those.
        let hasModuleLogin =
            own.go.hosts.contains { $0.passwordFile != nil || $0.tokenFile != nil }
            || own.hasOwnModuleProxy && own.upstream.netrcFile != nil
        // `re:1` is a valid registry name, but a rule reads it as the start of an expression.
        for pattern in enrollment.profile.hostedContent where !pattern.contains("/re:") {
            if pattern.hasPrefix("go/") {
                if !hasModuleLogin { grantable.append(pattern) }
            } else if pattern.hasPrefix("oci/"), let host = try? RegistryHost(String(pattern.dropFirst(4))) {
                if registries.contains(host) {
                    contestedRegistries.append(host.text)
                } else {
                    grantable.append("oci/\(host.text)")
                }
            }
        }
    }

    /// Returns the tables that take the place of an `[[access.rule]]` from the head office. A rule that grants private
    /// content grants only what the head office hosts.
    /// - Returns: nil if the rule needs no change.
    func limiting(_ rule: TOMLNode) -> [TOMLNode]? {
        guard case .table(let table) = rule.value,
            case .string(let word)? = (table["grant"] ?? table["give"])?.value,
            AccessRule.Grant(rawValue: word)?.includes(.private) == true, let content = table["content"],
            let patterns = try? SettingKind<[String]>.strings.read(content.value)
        else { return nil }
        let granted = patterns.flatMap(grantableParts)
        let hasModules = !modules.isEmpty && granted.contains { $0.hasPrefix("go/") }
        guard granted != patterns || hasModules else { return nil }
        func copy(content texts: [String], grant: String) -> TOMLNode {
            var copy = table
            copy["content"]?.value = .list(texts.map { TOMLNode(value: .string($0), line: content.line) })
            copy[table["grant"] == nil ? "give" : "grant"]?.value = .string(grant)
            return TOMLNode(value: .table(copy), line: rule.line)
        }
        // Module patterns can overlap in part, so an earlier rule excepts the node's own.
        return (hasModules ? [copy(content: modules, grant: "public")] : [])
            + (granted.isEmpty ? [] : [copy(content: granted, grant: word)])
    }

    private func grantableParts(of pattern: String) -> [String] {
        func covers(_ wider: String, _ narrower: String) -> Bool {
            let base =
                ["oci/*", "oci/", "go/*", "go/"].contains(wider) ? wider.prefix { $0 != "/" } : wider[...]
            return wider == "*" || wider == narrower || narrower.hasPrefix(base + "/")
        }
        if grantable.contains(where: { covers($0, pattern) }) { return [pattern] }
        return grantable.filter { covers(pattern, $0) }
    }
}

extension NodeConfiguration {
    /// Whether the node can have private content that the head office did not grant to the site.
    var hasOwnSources: Bool {
        storesContentOfClients || !cluster.members.isEmpty || registry.entries.contains(where: \.hasOwnWay)
            || !go.git.isEmpty || !go.hosts.isEmpty || !go.private.patterns.isEmpty
            || [upstream.netrcFile, upstream.parentTokenFile, upstream.parentUser].contains { $0 != nil }
    }

    /// Whether clients can add private content, by a push or with their own credentials. Distributed settings have no
    /// other private source, because they cannot use the node's credentials.
    package var storesContentOfClients: Bool {
        hostsContent
            || registry.entries.contains {
                $0.upstream.push != nil || $0.hasOwnWay && $0.upstream.passesCredentials
            }
    }

    /// Whether the node has credentials besides those of `hasOwnSources` and its proxy's, or uses those of its machine.
    fileprivate var hasOwnCredentials: Bool {
        registry.dockerConfig != nil || registry.containerdHostsDirectory != nil || keep.watchesKubernetes
            || keep.reusesCredentials || provided.hasBucket || !provided.secrets.isEmpty
            || !access.identity.providers.isEmpty || policy.contains { $0.tokenFile != nil }
            || vulndb.url?.query != nil || aws.accessKeyID != nil || aws.roleARN != nil
            || aws.metadataURL != nil
    }

    fileprivate var hasOwnModuleProxy: Bool {
        !go.hosts.isEmpty || go.upstreams != GoSettings().upstreams && !go.upstreams.entries.isEmpty
    }
}
