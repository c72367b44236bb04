import GoModule
import NodeConfig
import OCI
import Routing
import Selectors
import Support

/// The names that a node announces, and how the names of other nodes apply to it (docs/reference/parents.md).
extension NodeConfiguration {
    /// The node's own registries and aliases that have no dot or port.
    package var shortNames: [RegistryHost] {
        let mirrored = registry.entries.flatMap { [$0.upstream.host] + $0.upstream.aliases }
        return (registry.hosted.map(\.host) + mirrored).filter(\.isShort)
    }

    /// The reserved name with which a member of a site announces that it contacts unlisted registries.
    private static let containerdMarker = "containerd-hosts.invalid"

    /// The registry names that the node announces to its peers.
    var announcedRegistries: [RegistryHost] {
        guard case .enrolled = mode.site, registry.takesOthers, registry.containerdHostsDirectory != nil,
            let marker = try? RegistryHost(Self.containerdMarker)
        else { return shortNames }
        return [marker] + shortNames
    }

    /// Whether another member of the site may have images that it fetched with its clients' pull secrets.
    package var peersContactUnlistedRegistries: Bool {
        inherited.hashed.contains { $0.contains(registry: Self.containerdMarker) }
    }

    /// The DNS names of the registries that this node and its parents host, as they appear in image names:
    /// `host:port`, or `host` for port 443.
    package var registryHosts: [String] { dnsNames.map(\.text) }

    private var dnsNames: [RegistryHost] {
        let own = registry.hosts.isEmpty ? [defaultDNSName].compactMap(\.self) : registry.hosts
        return own.followed(by: inherited.hosts)
    }

    private var defaultDNSName: RegistryHost? {
        let address = node.listen.first { !$0.isLoopback } ?? node.listen.first
        guard !registry.hosted.isEmpty, let name = https.names.first?.description, let port = address?.port,
            port != 0
        else { return nil }
        let host = name.contains(":") ? "[\(name)]" : name
        return try? RegistryHost(port == 443 && ImageReference.isHost(host) ? host : "\(host):\(port)")
    }

    /// The modules that are private on this node or on a parent: `go.private`, which includes those from Git and the
    /// hosted ones. Child nodes get the same patterns, and clients all but the unpublished ones.
    package var privateModules: ModulePatterns {
        ModulePatterns(go.private.patterns.followed(by: inherited.modules + inherited.privateModules))
    }

    /// The registry for image names without a registry, or nil if there is no default.
    package var defaultRegistry: RegistryHost? {
        switch registry.inheritsDefault ? inherited.defaultRegistry : nil {
        case .registry(let host): host
        case .hidden: nil
        case nil: registry.defaultHost
        }
    }

    /// The registries, indexed by name and alias.
    /// - Throws: `CommandFailure` when two registries share a name.
    package func registryDirectory(
        _ credentials: [RegistryHost: RegistryCredential] = [:]
    ) throws(CommandFailure) -> RegistryDirectory {
        do throws(RegistryDirectoryError) {
            return try RegistryDirectory(
                registryUpstreams(credentials) + registry.hosted.map { RegistryUpstream(hosting: $0) },
                defaultHost: defaultRegistry, parents: parentsForOthers, inherited: inherited,
                hosts: dnsNames, containerd: registry.takesOthers ? registry.containerdHosts : nil,
                freshFor: registry.freshFor)
        } catch {
            throw CommandFailure(.configuration, "registry: \(error)")
        }
    }

    /// The registries that access rules and policies name.
    var registriesInRules: Set<String> {
        let paths = access.settings.rules.flatMap(\.content).compactMap { $0.text.removing(prefix: "oci/") }
        return Set(policy.flatMap(\.registries)).union(
            paths.map { path in String(path.prefix { $0 != "/" }) })
    }

    /// One warning for each short name or DNS name in a rule that is not a registry of this node or of its parents.
    package var unknownNameWarnings: [String] {
        guard inherited.isComplete, let directory = try? registryDirectory() else { return [] }
        return registriesInRules.sorted().compactMap { name in
            if directory.hosts.contains(where: { $0.text == name }) {
                return
                    "an access or policy rule for \(name)/... matches nothing; remove \"\(name)/\" from its pattern"
            }
            guard let host = try? RegistryHost(name), host.isShort, !directory.namesRegistry("\(name)/")
            else { return nil }
            return
                "an access rule refers to the registry \"\(name)\", which neither this node nor its parent has; "
                + "Docker Hub's repositories are written docker.io/\(name)/..."
        }
    }

    /// Whether servers other than the parents can see which modules clients request.
    package var modulesBypassParents: Bool {
        moduleUpstreams.upstreams.contains { !upstream.parents.contains($0.base) }
            || sumdbs.contains { $0.hasOwnAddress || upstream.parents.isEmpty }
    }

    /// Encodes the names that the node announces to its peers.
    /// - Returns: the encoded names, empty if there are none, and the names that do not fit or cannot be
    ///   hashed.
    package func announcement(salt: UInt32, byteLimit: Int) -> (bytes: [UInt8], omitted: [String]) {
        var names = HashedNames(salt: salt)
        var omitted: [String] = []
        func add(_ text: String, _ insert: (inout HashedNames) -> Bool) {
            var more = names
            if insert(&more), more.encoded.count <= byteLimit { names = more } else { omitted.append(text) }
        }
        for host in announcedRegistries {
            add(host.text) {
                $0.insert(host)
                return true
            }
        }
        for pattern in go.hosted.flatMap(\.modules.patterns) { add(pattern.text) { $0.insert(pattern) } }
        return (names.isEmpty ? [] : names.encoded, omitted)
    }

    /// Returns the node's full name table, including private names.
    /// - Parameter logins: the registries for which the node has credentials.
    package func nameTable(logins: Set<RegistryHost>) throws(CommandFailure) -> NameTable {
        var table = inherited
        let directory = try registryDirectory()
        let closed = logins.union(inherited.registries.filter(\.isPrivate).map(\.host))
        let entries = directory.entries { closed.contains($0) }
        table.registries = entries + inherited.registries.filter { directory.upstream($0.host) == nil }
        table.hosts = dnsNames
        let isHidden = registry.inheritsDefault && inherited.defaultRegistry == .hidden
        table.defaultRegistry = isHidden ? .hidden : defaultRegistry.map { .registry($0) }
        let listed = Set(table.registries.map(\.host))
        table.mirrored = registry.entries.map(\.upstream.host)
            .followed(by: registry.takesOthers ? inherited.mirrored : []).filter { !listed.contains($0) }
        let hosted = go.hosted.flatMap(\.modules.patterns).followed(by: inherited.modules)
        table.modules = hosted
        // The go command accepts only globs.
        table.privateModules = privateModules.patterns.filter {
            !hosted.contains($0) && !$0.text.hasPrefix("re:")
        }
        return table
    }
}

extension Array where Element: Hashable {
    /// Returns the array with those of `others` appended that it lacks.
    func followed(by others: [Element]) -> [Element] {
        var seen = Set(self)
        return self + others.filter { seen.insert($0).inserted }
    }
}

extension HashedNames {
    /// Derives the salt from the public identifier of a cluster, or of a node that is not in a cluster.
    package static func salt(of identifier: some CustomStringConvertible) -> UInt32 {
        Digest(of: identifier.description.utf8).bytes.prefix(4).reduce(0) { $0 << 8 | UInt32($1) }
    }
}
