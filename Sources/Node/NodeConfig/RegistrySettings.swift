import OCI
import Routing
import Support

/// The `[registry]` section: upstream and hosted container registries.
package struct RegistrySettings: Sendable, Equatable {
    /// The registry for image names without one, unless the client indicates another. If nil, such names are
    /// not found.
    package var defaultHost: RegistryHost? = .dockerHub
    /// Whether a parent's default replaces `defaultHost`. Earlier releases installed a configuration with
    /// `docker.io`, so that value does not count as an explicit choice.
    package var inheritsDefault = true
    /// Whether parents may have registries that are not listed here.
    var hasParents = false
    /// How long a tag is served from the cache without revalidation, unless its registry overrides this. Nil
    /// if every pull revalidates its tag while the registry responds.
    package var freshFor: Duration?
    /// Whether public content is served while its registry refuses all anonymous requests.
    package var servesWhenRefused = true
    package var missFor = Duration.seconds(60)
    package var fillLimit: Int64 = 64 << 20
    /// Whether the node fetches the parts of a pulled image that its client has not requested.
    package var completesImages = true
    /// A Docker `config.json` with credentials for registries that have none configured.
    package var dockerConfig: String?
    /// containerd's `config_path`, and the settings that were read from it.
    package var containerdHostsDirectory: String?
    package var containerdHosts: ContainerdHosts?
    /// All upstream registries, the built-in ones first.
    package var entries = PublicRegistries.all
    /// The registries that this node hosts, which accept pushes.
    package var hosted: [HostedRegistry] = []
    /// The DNS names of the hosted registries. If empty, `tls.names` provides one.
    package var hosts: [RegistryHost] = []
    /// Whether images of unlisted registries are requested from the parents.
    package var takesOthers = true
}

extension RegistrySettings: RebuiltSection {
    package static let tableName = "registry"

    init(_ section: SectionReader, hasParents: Bool, isMetered: Bool) {
        self.init()
        let wanted = section.read("default", .string, or: RegistryHost.dockerHub.text)
        inheritsDefault = wanted == RegistryHost.dockerHub.text
        self.hasParents = hasParents
        freshFor = section.read("fresh_for", SettingKind.anyDuration.map(Optional.some), or: nil)
        if freshFor == nil, isMetered { freshFor = RegistryUpstream.standardFreshFor }
        servesWhenRefused = section.read("serve_when_refused", .flag, or: servesWhenRefused)
        missFor = section.read("miss_for", .anyDuration, or: missFor)
        fillLimit = section.read("fill_limit", .size(), or: fillLimit)
        completesImages = section.read("complete_images", .flag, or: completesImages)
        dockerConfig = section.read("docker_config", .path, or: nil)
        containerdHostsDirectory = section.read("containerd_hosts", .path, or: nil)
        if !section.read("public", .flag, or: true) { (entries, takesOthers) = ([], false) }
        // Built-in registries use `registry.fresh_for` unless a table overrides it.
        for index in entries.indices {
            entries[index].upstream.freshFor = freshFor
        }

        var named: Set<RegistryHost> = []
        for table in section.list("upstream") {
            guard let entry = RegistryEntry.read(table, freshFor: freshFor) else { continue }
            guard named.insert(entry.upstream.host).inserted else {
                table.refuse(
                    "name",
                    "\"\(entry.upstream.host)\" is listed twice; use one [[registry.upstream]] per registry"
                )
                continue
            }
            if let index = entries.firstIndex(where: { $0.upstream.host == entry.upstream.host }) {
                entries[index] = entry
            } else {
                entries.append(entry)
            }
            checkAliases(of: entry.upstream, table)
        }
        readHosted(section.list("hosted"))
        hosts = section.read("hosts", .registryHosts, or: [])
        for host in hosts {
            if host.isShort {
                section.refuse(
                    "hosts", "clients read \"\(host)\" as a Docker Hub user; add the domain or the port")
            } else if entries.contains(where: { ([$0.upstream.host] + $0.upstream.aliases).contains(host) }) {
                section.refuse("hosts", "\"\(host)\" is an upstream registry; use a DNS name of this node")
            }
        }
        chooseDefault(wanted, section)
        section.finish()
    }

    /// Ensures that each name refers to only one registry.
    private func checkAliases(of upstream: RegistryUpstream, _ section: SectionReader) {
        for other in entries.map(\.upstream) where other.host != upstream.host {
            for alias in upstream.aliases where alias == other.host || other.aliases.contains(alias) {
                section.refuse(
                    "aliases", "\"\(alias)\" already refers to \(other.host); remove it from this list")
            }
            if other.aliases.contains(upstream.host) {
                section.refuse(
                    "name", "\"\(upstream.host)\" is an alias of \(other.host); use that name instead")
            }
        }
    }

    private mutating func chooseDefault(_ wanted: String, _ section: SectionReader) {
        defaultHost = nil
        if wanted.isEmpty { return }
        let upstreams =
            entries.map(\.upstream) + hosted.map { RegistryUpstream(hosting: $0) }
        let host = try? RegistryHost(wanted)
        guard let known = upstreams.first(where: { $0.host == host || $0.aliases.contains { $0 == host } })
        else {
            // It is not an error if the implicit default, Docker Hub, is disabled.
            guard section.has("default") else { return }
            let names = upstreams.map(\.host.text)
            let hint = SpellingSuggestion.to(wanted, among: names).map { "; did you mean \"\($0)\"?" }
            if let host, hint == nil, hasParents, takesOthers {
                defaultHost = host
                return
            }
            section.refuse(
                "default",
                "\"\(wanted)\" is not a registry of this node"
                    + (hint ?? "; add a [[registry.upstream]] for it, or use one of: "
                        + names.joined(separator: ", ")))
            return
        }
        defaultHost = known.host
    }

    private mutating func readHosted(_ tables: [SectionReader]) {
        for table in tables {
            guard let hosted = readHostedEntry(table) else { continue }
            let others = entries.map(\.upstream)
            if self.hosted.contains(where: { $0.host == hosted.host }) {
                table.refuse(
                    "name", "\"\(hosted.host)\" is listed twice; use one [[registry.hosted]] per registry")
            } else if let other = others.first(where: { ([$0.host] + $0.aliases).contains(hosted.host) }) {
                table.refuse(
                    "name",
                    "\"\(hosted.host)\" already refers to the upstream registry \(other.host); choose another name for the hosted registry"
                )
            } else {
                self.hosted.append(hosted)
            }
        }
    }

    private func readHostedEntry(_ section: SectionReader) -> HostedRegistry? {
        section.requireHosting()
        let name = section.read("name", .registryHost, or: nil)
        var hosted = HostedRegistry(host: name ?? .dockerHub)
        hosted.push = section.read("push", .accessList, or: hosted.push)
        let deleters = section.read("delete", .accessList, or: hosted.push)
        hosted.delete = section.has("delete") ? deleters : nil
        hosted.pull = section.read("pull", .accessList, or: hosted.pull)
        hosted.quota = section.read("quota", .size(), or: hosted.quota)
        hosted.replicas = section.read("replicas", alias: "copies", .integer(1...64), or: hosted.replicas)
        hosted.requiresReplicas = section.read("require_replicas", .flag, or: hosted.requiresReplicas)
        hosted.immutableTags = section.read("immutable_tags", .tagPatterns, or: hosted.immutableTags)
        hosted.retention = RetentionPolicy(section, name: hosted.host.text)
        section.finish()
        if name == nil, !section.has("name") {
            section.refuse(
                "name",
                "is missing; choose a name such as \"site\"; images are pushed to <this node>/<name>/<repository>:<tag>"
            )
        }
        return name == nil ? nil : hosted
    }
}

extension SettingKind where Value == [TextPattern] {
    /// Glob patterns for tags.
    static var tagPatterns: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> TextPattern in
            guard !text.isEmpty, !text.contains(where: { $0 == ":" || $0 == "/" }) else {
                throw InvalidSetting("\"\(text)\" cannot match any tag; use a pattern such as \"v*\"")
            }
            return TextPattern(text)
        }.list()
    }
}
