import AutoTLS
import FoundationEssentials
import Logging
import NIOPosix
import NodeConfig
import NodeEnvironment
import NodeTrust
import OCI
import Routing
import Support
import Upstream

extension ClientSetupInfo {
    /// Returns a node's URL, followed by those of the site's other nodes, which are assumed to use the same port.
    /// - Parameter isLocal: whether the client is on the node's machine. It then uses loopback, which outlasts a change
    ///   of the machine's address.
    package func nodes(startingWith url: String, isLocal: Bool = false) -> [String] {
        guard let site, let first = try? UpstreamURL(parsing: url).origin else { return [url] }
        let usesLoopback = isLocal && authority != nil && site.loopbackPorts?.contains(first.port) == true
        let loopback = UpstreamOrigin(scheme: first.scheme, host: "127.0.0.1", port: first.port)
        return [usesLoopback ? "\(loopback)" : url]
            + site.peers.filter { $0 != first.host }.map {
                "\(UpstreamOrigin(scheme: first.scheme, host: $0, port: first.port))"
            }
    }
}

extension NodeConfiguration {
    /// The complete, unfiltered setup information.
    package var clientFacts: ClientSetupInfo {
        // A client node serves what its site gives it.
        if let clientProfile { return clientProfile.setup }
        var facts = clientFacts { _ in true }
        (facts.authority, facts.site) = (builtInAuthority, clientSite)
        facts.registryAuthority = RegistryAuthority(tlsDirectory)?.pem
        return facts
    }

    /// Nil unless the node is enrolled.
    var clientSite: ClientSetupInfo.Site? {
        guard let siteProfile else { return nil }
        let own = Set(ownHosts.map(\.description))
        let addresses = siteProfile.site.nodes.compactMap(\.address).compactMap {
            try? UpstreamURL(parsing: "https://\($0)").origin.host
        }
        // Few clients accept an IPv6 address.
        return ClientSetupInfo.Site(
            peers: Set(addresses).subtracting(own).filter { !$0.contains(":") }.sorted(),
            registryHosts: siteProfile.registryHosts, ports: node.listen.map { Int($0.port) },
            loopbackPorts: node.listen.filter { ["0.0.0.0", "::", "127.0.0.1"].contains($0.host) }.map {
                Int($0.port)
            },
            sharesAuthority: tlsDirectory.isIssuer)
    }

    /// The CA of the node's certificate as PEM, unless that is the operator's own. Blocks.
    var builtInAuthority: String? { tls == nil ? tlsDirectory.clientAuthority?.pem : nil }

    /// - Parameter isTold: returns whether the caller may see a part.
    package func clientFacts(where isTold: (ClientSetupProvider.Part) -> Bool) -> ClientSetupInfo {
        let upstreams = registry.entries.map(\.upstream).filter { isTold(.registry($0)) }
        return ClientSetupInfo(
            registries: upstreams.flatMap { Self.registries(of: $0) } + parentRegistries(where: isTold),
            defaultRegistry: defaultRegistry.flatMap { host in
                upstreams.contains { $0.host == host || $0.aliases.contains(host) } ? host.text : nil
            },
            privateModules: privateModules.patterns.filter {
                !inherited.unpublishedModules.contains($0) && isTold(.privateModules($0))
            }.map(\.text),
            sumDatabases: sumdbs.filter { isTold(.sumDatabase($0)) }.map {
                .init(name: $0.name, key: $0.key)
            },
            hostsImages: registry.hosted.isEmpty && upstream.parents.isEmpty ? nil : true
        )
    }

    /// Returns the registries that the node serves through its parents without listing them itself.
    private func parentRegistries(where isTold: (ClientSetupProvider.Part) -> Bool) -> [ClientSetupInfo
        .Registry]
    {
        let entries =
            inherited.registries + inherited.mirrored.map { NameTable.Registry(host: $0, isPrivate: false) }
        let own = registry.entries.map(\.upstream)
        var seen = Set(own.flatMap { [$0.host] + $0.aliases })
        var names: [RegistryHost] = []
        for entry in entries {
            let isServed = entry.isHosted || registry.takesOthers || own.contains { $0.host == entry.host }
            let candidates = [entry.host] + (entry.host == .dockerHub ? [] : entry.aliases)
            // Clients read a name without a dot or port as a Docker Hub user.
            let added = candidates.filter { !$0.isShort && seen.insert($0).inserted }
            if isServed, isTold(.parentRegistry(entry)) { names += added }
        }
        // These names are in the parent's certificate, so they are no secret.
        names += inherited.hosts.filter { !seen.contains($0) }
        return names.flatMap { Self.registries(of: RegistryUpstream(host: $0, endpoints: upstream.parents)) }
    }

    /// Returns one entry for each name that clients use for the registry. Clients already know Docker Hub's
    /// aliases.
    private static func registries(of upstream: RegistryUpstream) -> [ClientSetupInfo.Registry] {
        let names = [upstream.host] + (upstream.host == .dockerHub ? [] : upstream.aliases)
        return names.map { .init(name: $0.text, server: "\(server(of: $0, upstream))") }
    }

    private static func server(of name: RegistryHost, _ upstream: RegistryUpstream) -> UpstreamOrigin {
        if name == .dockerHub { return UpstreamOrigin(scheme: .https, host: "registry-1.docker.io") }
        let own = upstream.endpoints.map(\.origin).first { $0.scheme == .http && $0.authority == name.text }
        return own ?? name.standardURL.origin
    }
}

extension ClientSetupInfo {
    /// The path at which a node serves this information.
    package static let path = "/client-config"

    /// Fetches the information from a node. Over TLS, it sends the credentials in `~/.netrc`, which go also uses.
    /// - Parameter caFile: a PEM file with CAs to trust in addition to the system's.
    /// - Throws: the error of the request or of decoding the response.
    package static func fetch(from node: UpstreamOrigin, caFile: String?) async throws -> ClientSetupInfo {
        var configuration = HTTPUpstreamClient.Configuration(redirects: RedirectPolicy(configured: [node]))
        configuration.firstByteTimeout = .seconds(10)
        configuration.certificateAuthorities = [caFile].compactMap(\.self)
        let environment = ProcessInfo.processInfo.environment
        let netrc = environment["NETRC"] ?? environment["HOME"].map { $0 + "/.netrc" }
        if node.scheme == .https, let text = try? netrc.map({ try TextFile($0).text }),
            let logins = try? Netrc(parsing: text)
        {
            configuration.credentials.netrc = logins
        }
        let client = try HTTPUpstreamClient(
            configuration, group: MultiThreadedEventLoopGroup.singleton,
            logger: Logger(label: "client") { _ in SwiftLogNoOpLogHandler() })
        do {
            let answer = try await client.get(
                UpstreamRequest(node.url.appending(path), limit: 1 << 20, accept: ["application/json"]))
            let metadata = try JSONDecoder().decode(
                ClientSetupInfo.self, from: Data(try await answer.body.whole()))
            try await client.shutdown()
            return metadata
        } catch {
            try? await client.shutdown()
            throw error
        }
    }
}
