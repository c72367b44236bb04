import OCI
import Support
import Upstream

/// The registries that a node serves. It resolves a request to a registry and a repository
/// (docs/images.md).
public struct RegistryDirectory: Sendable {
    /// The configured registries, in configuration order.
    public let upstreams: [RegistryUpstream]
    /// The registry for names that specify none, or nil if there is no default.
    public let defaultHost: RegistryHost?
    /// The parents that serve unlisted registries. Without parents, such registries are unknown.
    private let parents: [Upstream]
    /// `upstreams`, then the registries that only the parents list.
    private let all: [RegistryUpstream]
    /// Maps names and aliases to their index in `all`.
    private let positions: [RegistryHost: Int]
    /// The value of `RegistryUpstream.freshFor` for unlisted registries.
    package let freshFor: Duration?
    /// The short registry names of this node, its parents and the members of its cluster.
    package let shortNames: ShortNames
    /// The DNS names of the hosted registries: `HOST/site/app` is the repository `site/app`.
    package let hosts: [RegistryHost]
    /// The registries that this node or a parent hosts.
    private let hosted: Set<RegistryHost>
    /// If set, unlisted registries that no parent serves are contacted directly.
    package let containerd: ContainerdHosts?

    /// - Throws: `RegistryDirectoryError.taken` if two registries share a name or an alias, or `.noDefault`
    ///   if the default is not among them.
    public init(
        _ upstreams: [RegistryUpstream], defaultHost: RegistryHost?, parents: [Upstream] = []
    ) throws(RegistryDirectoryError) {
        try self.init(
            upstreams, defaultHost: defaultHost, parents: parents, inherited: NameTable(),
            freshFor: RegistryUpstream.standardFreshFor)
        if let defaultHost, positions[defaultHost] == nil { throw .noDefault(defaultHost) }
    }

    /// - Parameters:
    ///   - inherited: the names from other nodes. A name in `upstreams` takes precedence.
    ///   - hosts: the DNS names of the hosted registries. A registry with the same name takes precedence.
    /// - Throws: `RegistryDirectoryError.taken` if two of `upstreams` share a name or an alias.
    package init(
        _ upstreams: [RegistryUpstream], defaultHost: RegistryHost?, parents: [Upstream],
        inherited: NameTable, hosts: [RegistryHost] = [], containerd: ContainerdHosts? = nil,
        freshFor: Duration?
    ) throws(RegistryDirectoryError) {
        var positions: [RegistryHost: Int] = [:]
        for (position, upstream) in upstreams.enumerated() {
            for host in [upstream.host] + upstream.aliases {
                if positions.updateValue(position, forKey: host) != nil { throw .taken(host) }
            }
        }
        let shortNames = ShortNames(
            Array(positions.keys) + inherited.registries.flatMap(\.shortNames), hashed: inherited.hashed)
        var all = upstreams
        for entry in inherited.registries {
            if positions[entry.host] == nil, !parents.isEmpty {
                positions[entry.host] = all.count
                all.append(RegistryUpstream(entry.host, through: parents, freshFor: freshFor))
            }
            guard let position = positions[entry.host], all[position].host == entry.host,
                all[position].hosted == nil
            else { continue }
            for alias in entry.aliases where positions[alias] == nil {
                positions[alias] = position
                all[position].aliases.append(alias)
            }
            // A registry that this node contacts directly may have a different layout than the parent's.
            guard !all[position].parents.isEmpty else { continue }
            all[position].parentRewrites = entry.rewrites
            if entry.addsLibrary { all[position].addsLibrary = true }
        }
        for position in all.indices where all[position].host == .dockerHub {
            all[position].ambiguousNames = shortNames
        }
        self.containerd = containerd
        self.hosts = hosts.filter { positions[$0] == nil }
        hosted = Set(
            upstreams.compactMap(\.hosted?.host) + inherited.registries.filter(\.isHosted).map(\.host))
        self.upstreams = Array(all.prefix(upstreams.count))
        (self.all, self.positions, self.shortNames) = (all, positions, shortNames)
        (self.parents, self.defaultHost, self.freshFor) = (parents, defaultHost, freshFor)
    }

    /// Returns the registry with that name or alias, if this node or a parent lists it.
    public func upstream(_ host: RegistryHost) -> RegistryUpstream? { positions[host].map { all[$0] } }

    /// The names and aliases of all listed registries.
    package var names: Set<RegistryHost> { Set(positions.keys) }

    /// Returns the name table entries that child nodes need.
    /// - Parameter needsCredentials: whether this node or a parent has credentials for a registry.
    package func entries(needsCredentials: (RegistryHost) -> Bool) -> [NameTable.Registry] {
        all.compactMap { upstream in
            let isPrivate =
                upstream.hosted != nil || upstream.push != nil || upstream.wantsCertificate
                || needsCredentials(upstream.host)
            var entry = NameTable.Registry(
                host: upstream.host, aliases: upstream.aliases,
                rewrites: RewriteChain([upstream.rewrites] + upstream.parentRewrites.stages),
                addsLibrary: upstream.addsLibrary, isPrivate: isPrivate)
            entry.isHosted = hosted.contains(upstream.host)
            // A child must know which registries' private content comes from this node; see `discovered`.
            let isPlain = entry == NameTable.Registry(host: upstream.host, isPrivate: false)
            return isPlain && !upstream.host.isShort && upstream.host != defaultHost ? nil : entry
        }
    }

    /// Returns whether the first segment of a path names its registry, so that the default does not apply.
    package func namesRegistry(_ path: String) -> Bool { split(path).host != nil }

    /// Resolves an API path to a repository.
    ///
    /// The `ns` query parameter takes precedence. Next comes the path's first segment, if it has the form of
    /// a host or names a known registry, and then the default registry. If `ns` and the segment name the same
    /// registry, the segment is not part of the repository name. One of `hosts`, in either place, leaves the
    /// registry to the rest of the path.
    /// - Parameters:
    ///   - path: the percent-decoded text between `/v2/` and `/manifests/`, `/blobs/` or `/tags/`.
    ///   - namespace: the value of `ns`, if there is one.
    /// - Throws: `RegistryDirectoryError`: `.unknown` for a registry that is not configured, `.name` for an
    ///   invalid name.
    public func resolve(
        path: String, namespace: String?
    ) throws(RegistryDirectoryError) -> (repository: Repository, upstream: RegistryUpstream) {
        let (named, rest) = split(path)
        if let host = dnsName(namespace ?? named) {
            let path = try hostedPath(dnsName(named) == host ? String(rest) : path, at: host)
            return try resolve(path: path, namespace: nil)
        }
        let upstream: RegistryUpstream
        var name = rest
        if let namespace {
            upstream = try known(namespace)
            if let named, named != namespace {
                // If the two registries differ, the one in the path is part of the name, as on a registry
                // that mirrors others.
                let other = try? RegistryHost(named)
                let isAlias =
                    other?.isShort == false && other.flatMap { self.upstream($0)?.host } == upstream.host
                let isSame = other == upstream.host || isAlias
                if !isSame { name = path[...] }
            }
        } else if let named {
            upstream = try known(named)
        } else if let defaultHost {
            upstream = try known(defaultHost.text)
        } else {
            throw .noRegistry(String(path.prefix(300)))
        }
        return (try repository(String(name), of: upstream), upstream)
    }

    /// Resolves an image from an archive or a bundle to its canonical name. Docker writes `site/app` as
    /// `docker.io/site/app`, so that form refers to the registry `site` if one exists.
    /// - Throws: the same errors as `resolve(path:namespace:)`.
    public func resolve(
        _ image: ImageReference
    ) throws(RegistryDirectoryError) -> (image: ImageReference, upstream: RegistryUpstream) {
        try canonical(qualified(image))
    }

    /// Parses an image name from a user without applying aliases or rewrites. `site/app` refers to the
    /// registry `site` if one exists; `docker.io/site/app` always refers to Docker Hub. One of `hosts` is
    /// dropped.
    package func image(parsing text: String) throws(RegistryNameError) -> ImageReference {
        let image = try ImageReference(parsing: text)
        return text.firstSegment.map { ImageReference.isHost($0) } == false
            ? qualified(image) : (try? withoutHost(image)) ?? image
    }

    /// Applies aliases and rewrites to an image.
    /// - Throws: the same errors as `resolve(path:namespace:)`.
    package func canonical(
        _ image: ImageReference
    ) throws(RegistryDirectoryError) -> (image: ImageReference, upstream: RegistryUpstream) {
        let image = try withoutHost(image)
        let upstream = try known(image.repository.registry.text)
        let repository = try repository(image.repository.name.text, of: upstream)
        return (ImageReference(repository, tag: image.tag, digest: image.digest), upstream)
    }

    /// Returns a name or a pattern without its first segment if that is one of `hosts`, and otherwise nil.
    /// - Throws: `RegistryDirectoryError.notHosted`.
    package func removingHost(from text: String) throws(RegistryDirectoryError) -> String? {
        let (named, rest) = split(text)
        guard let host = dnsName(named) else { return nil }
        return try hostedPath(String(rest), at: host)
    }

    private func withoutHost(_ image: ImageReference) throws(RegistryDirectoryError) -> ImageReference {
        guard let path = try removingHost(from: "\(image.repository)") else { return image }
        let (registry, name) = split(path)
        do throws(RegistryNameError) {
            let repository = try Repository(RegistryHost(registry ?? ""), RepositoryName(name))
            return ImageReference(repository, tag: image.tag, digest: image.digest)
        } catch {
            throw .name(error)
        }
    }

    private func dnsName(_ text: String?) -> RegistryHost? {
        hosts.first { $0.text.utf8.count == text?.utf8.count && $0.text == text?.lowercased() }
    }

    /// Returns the path after one of `hosts` in a form that starts with its registry. A public default registry
    /// does not apply, or a misspelled or new registry would resolve to a stranger's image.
    private func hostedPath(_ path: String, at host: RegistryHost) throws(RegistryDirectoryError) -> String {
        if let named = split(path).host {
            if dnsName(named) == nil { return path }
        } else if let defaultHost, hosted.contains(defaultHost) {
            return "\(defaultHost)/\(path)"
        }
        throw .notHosted(host, path: String(path.prefix(300)))
    }

    private func qualified(_ image: ImageReference) -> ImageReference {
        let name = image.repository.name.text
        guard image.repository.registry == .dockerHub, let first = name.firstSegment,
            shortNames.contains(first),
            let repository = try? Repository(
                RegistryHost(first), RepositoryName(name.dropFirst(first.count + 1)))
        else { return image }
        return ImageReference(repository, tag: image.tag, digest: image.digest)
    }

    /// Returns the registry that serves a name or alias, whether or not it is listed.
    package func known(_ text: String) throws(RegistryDirectoryError) -> RegistryUpstream {
        // Most requests name a registry exactly as it is configured.
        if let upstream = upstream(RegistryHost(trusted: text)) { return upstream }
        let host: RegistryHost
        do throws(RegistryNameError) { host = try RegistryHost(text) } catch { throw .name(error) }
        if let upstream = upstream(host) { return upstream }
        if let direct = discovered(host) {
            guard !parents.isEmpty else { return direct }
            // The route is chosen later. A connection to a parent never sends the client's credentials.
            var upstream = RegistryUpstream(host, through: parents, freshFor: freshFor)
            (upstream.isDiscovered, upstream.passesCredentials) = (true, true)
            return upstream
        }
        guard !parents.isEmpty else {
            throw shortNames.contains(host.text[...]) || hosted.contains(host)
                ? .elsewhere(host) : .unknown(host)
        }
        return RegistryUpstream(host, through: parents, freshFor: freshFor)
    }

    /// Returns the direct route to an unlisted registry, or nil if the node must not contact it.
    package func discovered(_ host: RegistryHost) -> RegistryUpstream? {
        guard positions[host] == nil, !hosted.contains(host), !hosts.contains(host),
            var upstream = containerd?.upstream(host)
        else { return nil }
        (upstream.freshFor, upstream.isDiscovered) = (freshFor, true)
        return upstream
    }

    private func repository(
        _ text: String, of upstream: RegistryUpstream
    ) throws(RegistryDirectoryError) -> Repository {
        do throws(RegistryNameError) {
            var name = try RepositoryName(upstream.rewritten(text))
            if upstream.addsLibrary, name.isOneSegment { name = try RepositoryName("library/\(name)") }
            return try Repository(upstream.host, name)
        } catch {
            throw .name(error)
        }
    }

    /// Splits a path into the registry that its first segment names, if more segments follow, and the
    /// remainder.
    private func split(_ path: String) -> (host: String?, rest: Substring) {
        guard let slash = path.firstIndex(of: "/") else { return (nil, path[...]) }
        let (segment, rest) = (path[..<slash], path[path.index(after: slash)...])
        // Podman mirrors and longer names allow no colon, so `corp.example_5000` stands for the known
        // `corp.example:5000`.
        if let mark = segment.lastIndex(of: "_") {
            let host = "\(segment[..<mark]):\(segment[segment.index(after: mark)...])"
            if positions[RegistryHost(trusted: host)] != nil || dnsName(host) != nil
                || (!parents.isEmpty || containerd != nil) && ImageReference.isHost(segment[..<mark])
                    && (try? RegistryHost(host)) != nil
            {
                return (host, rest)
            }
        }
        return ImageReference.isHost(segment) || shortNames.contains(segment)
            ? (String(segment), rest) : (nil, path[...])
    }
}

extension RegistryUpstream {
    /// Applies this node's rewrite rules, and then those of its parents, to a repository name.
    func rewritten(_ name: String) -> String {
        parentRewrites.applied(to: name, after: rewrites)
    }

    /// Returns the path that a parent, given `ns`, resolves to this repository.
    package func path(atParent repository: RepositoryName) -> String {
        let name = parentRewrites.source(of: repository.text)
        // Prefix the host if the parent would mistake the first segment for a registry.
        guard let first = name.firstSegment, first == host.text || ambiguousNames.contains(first) else {
            return name
        }
        return "\(host)/\(name)"
    }
}

extension RepositoryRewrite {
    /// Returns the rewritten name, or nil if the rule does not match.
    package func applied(to name: String) -> String? {
        let parts = from.split(separator: "*", omittingEmptySubsequences: false)
        guard let prefix = parts.first, name.hasPrefix(prefix) else { return nil }
        var rest = name.dropFirst(prefix.count)
        guard parts.count > 1 else { return rest.isEmpty ? to : nil }
        var captured: Substring = ""
        for (index, part) in parts.dropFirst().enumerated() {
            let found: Range<Substring.Index>
            if index == parts.count - 2 {
                guard rest.hasSuffix(part) else { return nil }
                found = rest.index(rest.endIndex, offsetBy: -part.count)..<rest.endIndex
            } else {
                guard let range = rest.firstRange(of: part) else { return nil }
                found = range
            }
            if index == 0 { captured = rest[..<found.lowerBound] }
            rest = rest[found.upperBound...]
        }
        guard let star = to.firstIndex(of: "*") else { return to }
        return "\(to[..<star])\(captured)\(to[to.index(after: star)...])"
    }
}

/// An error in resolving a request to a repository of this node.
public enum RegistryDirectoryError: Error, Equatable, CustomStringConvertible {
    case name(RegistryNameError)
    /// The registry is not configured, and the server is not an open proxy.
    case unknown(RegistryHost)
    /// The registry belongs to a parent or a cluster member, and this node has no route to it.
    case elsewhere(RegistryHost)
    /// The path names no registry, and there is no default.
    case noRegistry(String)
    /// The path after the DNS name of the hosted registries starts with none of them.
    case notHosted(RegistryHost, path: String)
    case taken(RegistryHost)
    case noDefault(RegistryHost)

    public var description: String {
        switch self {
        case .name(let error): "\(error)"
        case .unknown(let host):
            "\(host)\(UpstreamErrorResponse.unknownRegistryNotice); add a [[registry.upstream]] with that name"
        case .elsewhere(let host):
            "\(host) is hosted by another node, and this node does not fetch from it: pull from that node, add the same "
                + "[[registry.hosted]] with replicas to this node, or set that node as upstream.parent (and, with "
                + "registry.public = false, a [[registry.upstream]] of that name)"
        case .noRegistry(let path):
            "\(QuotedText(path)) does not include a registry, and this node has no default registry; prefix the name with its registry"
        case .notHosted(let host, let path):
            "\(QuotedText(path)) does not start with a registry of \(host); write \(host)/REGISTRY/NAME, as the image was pushed"
        case .taken(let host): "\(host) is the name or alias of two registries; use it for only one"
        case .noDefault(let host): "the default registry \(host) is not configured"
        }
    }
}

extension RegistryDirectory {
    /// The name under which pulls look up an image. It is unchanged if the registry is not configured.
    /// - Throws: `RegistryDirectoryError.name` if a rewrite produces an invalid name, or `.elsewhere` if the
    ///   registry belongs to another node.
    package func stored(_ image: ImageReference) throws(RegistryDirectoryError) -> ImageReference {
        do throws(RegistryDirectoryError) { return try resolve(image).image } catch {
            switch error {
            case .unknown, .notHosted: return image
            default: throw error
            }
        }
    }
}
