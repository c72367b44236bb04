import Access
import FleetModel
import Gossip
import Support
import Upstream

/// Translates a node's enrollment into settings that fill the gaps of its configuration (docs/reference/joining.md).
struct SiteDefaults {
    /// The keys for which `text` has a value even if the configuration has an invalid one.
    static let replacedKeys = ["upstream.parent", "upstream.ca_files", "fleet.trusted_keys"]

    /// A TOML document that is read after the configuration files.
    private(set) var text = ""
    /// The explicit settings that replace those of the site, or that have no effect.
    private var conflicts: [String] = []
    private let files: SiteEnrollment.Files
    private let enrollment: SiteEnrollment
    private let explicit: NodeConfiguration

    /// - Parameter explicit: the configuration without the enrollment.
    init(_ enrollment: SiteEnrollment, under explicit: NodeConfiguration, hasListen: Bool) {
        (self.enrollment, self.explicit) = (enrollment, explicit)
        files = SiteEnrollment.Files(dataDirectory: explicit.node.dataDirectory)
        if !hasListen { text = Self.listen }
        addParents()
        addFleet()
        addCluster()
        addAccessRule()
        checkHostedContent()
    }

    private static var listen: String {
        let address = ListenAddress(trusted: ClusterSettings.everywhere(), port: ListenAddress.standard.port)
        return "node.listen = [\"\(address)\"]\n"
    }

    /// The settings that replace those of a corrupt enrollment. The parent has a reserved name that never resolves, so
    /// the node acts as if its link were down. Without a parent, it would request the head office's names from public
    /// upstreams.
    static func fallback(under explicit: NodeConfiguration, hasListen: Bool) -> String {
        let parent = "upstream.parent = \"https://corrupt-enrollment.invalid\"\n"
        return (hasListen ? "" : listen) + (explicit.upstream.parents.isEmpty ? parent : "")
    }

    /// Adds the enrollment to a configuration that was read with `text`, and restores the values that environment
    /// variables must not override.
    func complete(_ configuration: inout NodeConfiguration) {
        let profile = enrollment.profile
        (configuration.enrollment, configuration.siteConflicts) = (enrollment, conflicts)
        (configuration.fleet.site, configuration.fleet.labels) = (profile.site.name, profile.site.labels)
        let keys = configuration.fleet.trustedKeys
        configuration.fleet.trustedKeys += profile.signers.compactMap { try? NodeID(parsing: $0) }.filter {
            !keys.contains($0)
        }
        if enrollment.authority != nil, !configuration.upstream.caFiles.contains(files.authority) {
            configuration.upstream.caFiles.append(files.authority)
        }
    }

    private mutating func checkHostedContent() {
        let (content, upstreams) = (enrollment.profile.hostedContent, explicit.go.upstreams)
        let listed = explicit.registry.entries.map(\.upstream.host.text)
        for name in content.filter({ $0.hasPrefix("oci/") }).map({ $0.dropFirst(4) })
        where !explicit.registry.takesOthers && !listed.contains(String(name)) {
            conflicts.append(
                "registry.public = false blocks the head office's registry \(name), which has no [[registry.upstream]]"
            )
        }
        if upstreams.entries.isEmpty || upstreams.endsWithOff,
            content.contains(where: { $0.hasPrefix("go/") })
        {
            conflicts.append("\"off\" in go.upstreams blocks the head office's modules")
        }
    }

    private mutating func set(_ key: String, _ value: String) {
        text += "\(key) = \(StringLiteral.quoted(value))\n"
    }

    private mutating func set(_ key: String, _ values: [String]) {
        text += "\(key) = [\(values.map { StringLiteral.quoted($0) }.joined(separator: ", "))]\n"
    }

    private mutating func addParents() {
        let upstream = explicit.upstream
        let origins = enrollment.parents.compactMap { try? UpstreamURL(parsing: $0).origin }
        if upstream.parents.isEmpty { set("upstream.parent", enrollment.parents) }
        if enrollment.authority != nil { set("upstream.ca_files", upstream.caFiles + [files.authority]) }
        if !upstream.parents.allSatisfy({ origins.contains($0.origin) }) {
            conflicts.append("upstream.parent is not the site's head office, so the site's login is not used")
        } else if upstream.parentTokenFile != nil {
            conflicts.append("upstream.parent_token_file replaces the site's login")
        } else if upstream.parentUser != nil {
            conflicts.append("upstream.parent_user and parent_password_file replace the site's login")
        } else {
            set("upstream.parent_token_file", files.login)
        }
    }

    private mutating func addFleet() {
        let (fleet, site) = (explicit.fleet, enrollment.profile.site)
        set("fleet.site", site.name)
        set("fleet.labels", site.labels)
        set(
            "fleet.trusted_keys",
            Set(fleet.trustedKeys.map(\.description) + enrollment.profile.signers).sorted())
        if !fleet.site.isEmpty, fleet.site != site.name {
            conflicts.append("fleet.site has no effect, because the head office names the site")
        }
        if !Set(fleet.labels).isSubset(of: site.labels) {
            conflicts.append("fleet.labels has no effect, because the head office sets the labels")
        }
        if !fleet.reports { conflicts.append("fleet.report = false keeps rollouts from this node") }
    }

    private mutating func addCluster() {
        guard explicit.cluster.members.isEmpty, explicit.cluster.revocationMaxAge == .zero else {
            let key = explicit.cluster.members.isEmpty ? "cluster.revocation_max_age" : "[[cluster.member]]"
            return conflicts.append("\(key) keeps this node out of the site's cluster")
        }
        set("cluster.secret_file", files.clusterSecret)
        // A change of the node's own entry would require a restart, so that entry has no address.
        let others = enrollment.profile.site.nodes.filter { $0.key != enrollment.key }
        if hasOwnSources, !others.isEmpty {
            conflicts.append(
                "a private source of its own, such as a hosted registry or an upstream's login, keeps this node from "
                    + "sharing private content with the site's other nodes")
        }
        for (key, address) in [(enrollment.key, nil)] + others.map({ ($0.key, $0.address) }) {
            text += "[[cluster.member]]\n"
            set("key", key)
            // The other nodes may serve all of their private content without a login.
            if key == enrollment.key || !hasOwnSources { set("roles", ["private"]) }
            if let address, (try? ListenAddress(parsing: address)) != nil { set("address", address) }
        }
    }

    private mutating func addAccessRule() {
        let content = hasOwnSources ? enrollment.profile.hostedContent : ["*"]
        guard !content.isEmpty else { return }
        text += "[[access.rule]]\n"
        set("content", content)
        set("who", IPNetwork.privateRanges.map { "network:" + $0 })
        set("grant", "private")
    }

    /// Whether the node can have private content that the head office did not grant to the site.
    private var hasOwnSources: Bool {
        let (registry, go, upstream) = (explicit.registry, explicit.go, explicit.upstream)
        return !registry.hosted.isEmpty || !explicit.cluster.members.isEmpty
            || registry.entries.contains { $0.hasOwnWay || $0.upstream.push != nil }
            || !go.hosted.isEmpty || !go.git.isEmpty || !go.hosts.isEmpty || !go.private.patterns.isEmpty
            || [upstream.netrcFile, upstream.parentTokenFile, upstream.parentUser].contains { $0 != nil }
    }
}
