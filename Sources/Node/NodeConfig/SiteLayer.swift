import Access
import NodeTrust
import Problems
import Upstream

/// The settings that a node gets from its site, which form a layer on top of the configuration files
/// (docs/fleet/sites.md). A property is nil or empty if the explicit setting takes precedence.
struct SiteLayer {
    private struct Member {
        let key: String
        let address: String?
        let isPrivate: Bool
    }

    /// The origin that `config show` and errors name.
    let source: String
    /// The explicit settings that replace those of the site, or that have no effect.
    private(set) var conflicts: [Problem] = []
    private var listen: ListenAddress?
    private var parents: [String]?
    private var caFiles: [String]?
    private var loginFile: String?
    private let added: SectionLayers
    private var secretFile: String?
    private var members: [Member] = []
    /// The content that clients in private networks get without a login.
    private(set) var content: [String] = []
    /// The sources that the rule for those clients must not open.
    private var sources: OwnSources?

    /// Returns nil if the node has not joined a site.
    /// - Parameters:
    ///   - explicit: the configuration without this layer.
    ///   - own: that without the distributed settings too.
    init?(
        _ state: NodeMode.Site, over explicit: NodeConfiguration, own: NodeConfiguration,
        sources: OwnSources?, hasListen: Bool
    ) {
        added = SectionLayers(for: state, over: explicit)
        switch state {
        case .absent, .client, .corruptClient: return nil
        case .corrupt:
            source = "in place of the site's corrupt profile"
            // This reserved name never resolves, so the node acts as if its link were down. Without a parent, it would
            // request the head office's names from public upstreams.
            if explicit.upstream.parents.isEmpty { parents = ["https://corrupt-enrollment.invalid"] }
        case .enrolled(let enrollment):
            source = "the site's profile"
            let files = SiteEnrollment.Files(dataDirectory: explicit.node.dataDirectory)
            addParents(enrollment, files, over: explicit.upstream)
            conflicts += added.conflicts
            let hasOwnSources = own.hasOwnSources || explicit.storesContentOfClients
            addCluster(enrollment, files, over: explicit, hasOwnSources: hasOwnSources)
            content = hasOwnSources ? enrollment.profile.hostedContent : ["*"]
            self.sources = hasOwnSources ? sources : nil
            checkHostedContent(enrollment.profile.hostedContent, explicit)
        }
        if !hasListen {
            listen = ListenAddress(trusted: ClusterSettings.everywhere(), port: ListenAddress.standard.port)
        }
    }

    /// The layer as a root table, so that the sections validate it together with the explicit settings.
    var root: TOMLNode.Value? {
        let memberTables: [TOMLNode.Value?] = members.map { member in
            .table(of: [
                "key": .string(member.key), "roles": member.isPrivate ? .strings(["private"]) : nil,
                "address": member.address.map { .string($0) },
            ])
        }
        let rule = TOMLNode.Value.table(of: [
            "content": .strings(content), "who": .strings(IPNetwork.privateRanges.map { "network:" + $0 }),
            "grant": .string("private"),
        ])
        let rules: [TOMLNode.Value?] =
            content.isEmpty
            ? [] : rule.flatMap { sources?.limiting(TOMLNode(value: $0)) }?.map(\.value) ?? [rule]
        let first: KeyValuePairs<String, TOMLNode.Value?> = [
            "node": .table(of: ["listen": .strings(listen.map { ["\($0)"] })]),
            "upstream": .table(of: [
                "parent": .strings(parents), "ca_files": .strings(caFiles),
                "parent_token_file": loginFile.map { .string($0) },
            ]),
        ]
        let last: KeyValuePairs<String, TOMLNode.Value?> = [
            "cluster": .table(of: [
                "secret_file": secretFile.map { .string($0) }, "member": .tables(memberTables),
            ]),
            "access": .table(of: ["rule": .tables(rules)]),
        ]
        return .table(inOrder: Array(first) + added.tables + Array(last))
    }

    /// The environment variables that do not override this layer, because it already includes or replaces their values.
    var replacedVariables: [String] {
        added.replacedVariables + (caFiles == nil ? [] : ["EDGENODE_UPSTREAM_CA_FILES"])
    }

    /// Whether an error in the explicit settings counts even though this layer replaces the invalid value.
    func keeps(_ issue: ConfigurationIssue) -> Bool {
        (["upstream.parent", "upstream.ca_files"] + added.checkedKeys).contains(issue.key)
            || replacedVariables.contains { issue.source == .environment($0) }
    }

    private mutating func checkHostedContent(_ content: [String], _ explicit: NodeConfiguration) {
        for name in sources?.contestedRegistries ?? [] {
            conflicts.append(Problem(.siteRegistryNameTaken, subject: "\(name)"))
        }
        if let sources, let modules = content.first(where: { $0.hasPrefix("go/") }),
            !sources.grantable.contains(modules)
        {
            conflicts.append(Problem(.siteModulesNeedRule, subject: modules))
        }
        let upstreams = explicit.go.upstreams
        let listed = explicit.registry.entries.map(\.upstream.host.text)
        for name in content.filter({ $0.hasPrefix("oci/") }).map({ $0.dropFirst(4) })
        where !explicit.registry.takesOthers && !listed.contains(String(name)) {
            conflicts.append(Problem(.siteRegistryBlocked, subject: String(name)))
        }
        if upstreams.entries.isEmpty || upstreams.endsWithOff,
            content.contains(where: { $0.hasPrefix("go/") })
        {
            conflicts.append(Problem(.siteModulesBlocked))
        }
    }

    private mutating func addParents(
        _ enrollment: SiteEnrollment, _ files: SiteEnrollment.Files, over upstream: UpstreamSettings
    ) {
        let origins = enrollment.parents.compactMap { try? UpstreamURL(parsing: $0).origin }
        if upstream.parents.isEmpty { parents = enrollment.parents }
        if enrollment.authority != nil {
            caFiles = upstream.caFiles.filter { $0 != files.authority } + [files.authority]
        }
        if !upstream.parents.allSatisfy({ origins.contains($0.origin) }) {
            // A URL with another host or port is that of a regional parent.
            let namesHeadOffice = upstream.parents.contains { parent in
                origins.contains { $0.host == parent.origin.host && $0.port == parent.origin.port }
            }
            if namesHeadOffice { conflicts.append(Problem(.siteParentReplaced)) }
        } else if upstream.parentTokenFile != nil {
            conflicts.append(Problem(.siteLoginReplaced, subject: "upstream.parent_token_file"))
        } else if upstream.parentUser != nil {
            conflicts.append(Problem(.siteLoginReplaced, subject: "upstream.parent_user"))
        } else {
            loginFile = files.login
        }
    }

    private mutating func addCluster(
        _ enrollment: SiteEnrollment, _ files: SiteEnrollment.Files, over explicit: NodeConfiguration,
        hasOwnSources: Bool
    ) {
        guard explicit.cluster.members.isEmpty, explicit.cluster.revocationMaxAge == .zero else {
            let key = explicit.cluster.members.isEmpty ? "cluster.revocation_max_age" : "[[cluster.member]]"
            return conflicts.append(Problem(.siteClusterExcluded, subject: key))
        }
        secretFile = files.clusterSecret
        let others = enrollment.profile.site.nodes.filter { $0.key != enrollment.key }
        if hasOwnSources, !others.isEmpty { conflicts.append(Problem(.sitePrivateContentUnshared)) }
        // A change of the node's own entry would require a restart, so that entry has no address.
        members = [Member(key: enrollment.key, address: nil, isPrivate: true)]
        for node in others {
            let address = node.address.flatMap { (try? ListenAddress(parsing: $0)) == nil ? nil : $0 }
            // The other nodes may serve all of their private content without a login.
            members.append(Member(key: node.key, address: address, isPrivate: !hasOwnSources))
        }
    }
}
