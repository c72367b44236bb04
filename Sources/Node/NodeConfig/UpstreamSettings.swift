import Upstream

/// The `[upstream]` section: how the node connects to upstreams and parents.
package struct UpstreamSettings: Sendable, Equatable {
    package var proxy: String?
    /// The proxies from HTTPS_PROXY and HTTP_PROXY; used only if `proxy` is nil.
    package var systemProxies: [OutboundProxy] {
        get { ownProxies.isEmpty ? machineProxies : ownProxies }
        set {
            ownProxies = newValue
            machineProxies = []
        }
    }
    /// Those of the node's environment, and the one that `edgenode join` has saved.
    var ownProxies: [OutboundProxy] = []
    /// Those of the machine's route.
    var machineProxies: [OutboundProxy] = []
    /// The mirrors of the machine's route that no proxy applies to.
    package internal(set) var directMirrors: Set<UpstreamOrigin> = []
    /// Hosts and networks that are reached without a proxy.
    package var noProxy: [String] = []
    package var proxyUser: String?
    package var proxyPasswordFile: String?
    package var netrcFile: String?
    /// The nodes that this node fetches from on a cache miss, in order.
    package var parents: [UpstreamURL] = []
    package var parentUser: String?
    package var parentPasswordFile: String?
    package var parentTokenFile: String?
    /// PEM files of CAs that are trusted in addition to the system's.
    package var caFiles: [String] = []
    package var redirectHosts: [String] = []
    package var onlyRedirectHosts = false
    package var connectTimeout = Duration.seconds(5)
    package var firstByteTimeout = Duration.seconds(60)
    package var stallTimeout = Duration.seconds(30)
    /// Set on an enrolled node with private sources of its own. The proxy and the CAs above, which the head office can
    /// choose, then serve only the connection to the head office.
    private var ownRoute: Route?

    private struct Route: Sendable, Equatable {
        let proxy: String?
        let ownProxies: [OutboundProxy]
        let noProxy: [String]
        let proxyUser: String?
        let proxyPasswordFile: String?
        let caFiles: [String]
    }

    package init() {}

    /// Whether the head office is reached with other proxies and CAs than `forOwnSources` has.
    package var separatesHeadOffice: Bool { ownRoute != nil }

    /// The settings for every connection but that to the head office.
    package var forOwnSources: UpstreamSettings {
        guard let route = ownRoute else { return self }
        var own = self
        own.proxy = route.proxy
        own.ownProxies = route.ownProxies
        own.noProxy = route.noProxy
        (own.proxyUser, own.proxyPasswordFile) = (route.proxyUser, route.proxyPasswordFile)
        (own.caFiles, own.ownRoute) = (route.caFiles, nil)
        return own
    }

    /// - Parameter own: the section without anything from the head office.
    mutating func separateHeadOffice(from own: UpstreamSettings) {
        ownRoute = Route(
            proxy: own.proxy, ownProxies: own.ownProxies, noProxy: own.noProxy,
            proxyUser: own.proxyUser,
            proxyPasswordFile: own.proxyPasswordFile, caFiles: own.caFiles)
    }
}

extension UpstreamSettings: RebuiltSection {
    package static let tableName = "upstream"

    init(_ section: SectionReader, node: NodeSettings, environment: [String: String]) {
        self.init()
        let timeout = Duration.milliseconds(100)...Duration.seconds(3600)
        proxy = section.read("proxy", .string, or: "").nilIfEmpty
        if let proxy {
            do throws(OutboundProxyError) { _ = try OutboundProxy(url: proxy) } catch {
                section.refuse("proxy", error.description)
            }
        }
        noProxy = section.read("no_proxy", .strings, or: noProxy)
        for text in ProxyExceptions(noProxy).unusable {
            section.warn(
                "no_proxy",
                "\"\(text)\" matches nothing; use a domain (\"corp.example\"), its subdomains (\".corp.example\"), an"
                    + " IP address or a network (\"10.0.0.0/8\")")
        }
        proxyUser = section.read("proxy_user", .string, or: "").nilIfEmpty
        proxyPasswordFile = section.read("proxy_password_file", .path, or: nil)
        if (proxyUser == nil) != (proxyPasswordFile == nil) {
            section.refuse(
                proxyUser == nil ? "proxy_password_file" : "proxy_user",
                "proxy_user and proxy_password_file must be set together")
        }
        if section.isDistributed("proxy") {
            // The head office must not choose where the node's password goes.
            proxyUser = nil
            proxyPasswordFile = nil
        }
        netrcFile = section.read("netrc_file", .path, or: netrcFile)
        readParents(section, node: node)
        caFiles = section.read("ca_files", .paths, or: caFiles)
        redirectHosts = section.read("redirect_hosts", .strings, or: redirectHosts)
        onlyRedirectHosts = section.read(
            "only_redirect_hosts", .flag, or: onlyRedirectHosts)
        connectTimeout = section.read(
            "connect_timeout", .duration(timeout), or: connectTimeout)
        firstByteTimeout = section.read(
            "first_byte_timeout", .duration(timeout), or: firstByteTimeout)
        stallTimeout = section.read("stall_timeout", .duration(timeout), or: stallTimeout)
        section.finish()
        if proxy == nil {
            let system = SystemProxies(environment, exceptions: noProxy)
            ownProxies = system.proxies
            for (name, reason) in system.unusable { section.warn(variable: name, reason) }
        }
    }

    private mutating func readParents(_ section: SectionReader, node: NodeSettings) {
        parents = section.read("parent", .parents, or: parents)
        parentUser = section.read("parent_user", .string, or: "").nilIfEmpty
        parentPasswordFile = section.read("parent_password_file", .path, or: nil)
        parentTokenFile = section.read("parent_token_file", .path, or: nil)
        if (parentUser == nil) != (parentPasswordFile == nil) {
            section.refuse(
                parentUser == nil ? "parent_password_file" : "parent_user",
                "parent_user and parent_password_file must be set together")
        }
        if parentTokenFile != nil, parentPasswordFile != nil {
            section.refuse("parent_token_file", "set either a token or a user and password, not both")
        }
        let credentialKey = parentTokenFile == nil ? "parent_user" : "parent_token_file"
        let hasCredentials = parentTokenFile != nil || parentPasswordFile != nil
        if hasCredentials, parents.isEmpty {
            section.refuse(
                credentialKey,
                "is set, but no parent is configured; set upstream.parent or remove the credentials")
        }
        for parent in parents {
            if Self.isAddress(parent.origin, of: node) {
                section.refuse(
                    "parent",
                    "\"\(parent)\" is this node itself (see node.listen); use the URL of another node")
            }
            // Nodes ignore credentials that arrive over an unencrypted connection.
            if hasCredentials, parent.origin.scheme == .http, !parent.origin.isLoopback {
                section.refuse(
                    credentialKey,
                    "credentials would be sent to \(parent.origin) unencrypted; enable [tls] on the parent and use https://"
                )
            }
        }
    }

    private static func isAddress(_ origin: UpstreamOrigin, of node: NodeSettings) -> Bool {
        node.listen.contains { address in
            guard address.port == origin.port else { return false }
            return origin.host == address.host
                || origin.isLoopback
                    && ["0.0.0.0", "::", "127.0.0.1", "::1", "localhost"].contains(address.host)
        }
    }
}

extension SettingKind where Value == [UpstreamURL] {
    /// The URLs of parent nodes, in the order in which they are tried.
    static var parents: SettingKind {
        SettingKind<[String]>.strings.map { (texts: [String]) throws(InvalidSetting) -> [UpstreamURL] in
            var urls: [UpstreamURL] = []
            for text in texts where !text.isEmpty {
                if text == "cluster" {
                    urls.append(UpstreamOrigin.cluster.url)
                    continue
                }
                guard let url = try SettingKind<UpstreamURL?>.url.read(.string(text)) else { continue }
                for end in ["/v2", "/v2/", "/sumdb", "/sumdb/"] where url.path.hasSuffix(end) {
                    throw InvalidSetting(
                        "\"\(text)\": remove \"\(end)\"; the node appends the request path itself")
                }
                guard !urls.contains(url) else { throw InvalidSetting("\"\(text)\" is listed twice") }
                urls.append(url)
            }
            return urls
        }
    }
}

extension SettingKind where Value == UpstreamURL? {
    /// An http or https URL without credentials or a query string; the empty string is nil.
    static var url: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> UpstreamURL? in
            if text.isEmpty { return nil }
            let url: UpstreamURL
            do throws(UpstreamURLError) { url = try UpstreamURL(parsing: text) } catch {
                throw InvalidSetting(error.description)
            }
            guard url.query == nil else { throw InvalidSetting("\"\(text)\" must not have a query string") }
            return url
        }
    }
}

extension UpstreamOrigin {
    /// The root URL of the origin.
    package var url: UpstreamURL { UpstreamURL(origin: self) }
}
