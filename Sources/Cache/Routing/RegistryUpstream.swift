import Access
import OCI
import Support
import Upstream

/// The configuration of an upstream registry from which images are pulled through.
public struct RegistryUpstream: Sendable, Equatable {
    /// How far the endpoints come from the route of the node's machine (docs/reference/machine-route.md).
    package enum MachineServers: Sendable {
        case unused
        case followed
        /// The route's file is damaged, so no server may be asked.
        case unknown
    }

    /// The lifetime of the tags that are not revalidated on every pull, unless another is configured.
    package static let standardFreshFor = Duration.seconds(300)

    /// The registry name used in image references and in the store.
    public var host: RegistryHost
    /// The base URLs, without `/v2/`, in the order in which they are tried. The next one is tried after any
    /// failure except 401, 403 and 404.
    public var endpoints: [UpstreamURL]
    /// The endpoints that are containerd's mirrors. The next endpoint is also tried after their 403 and 404.
    package internal(set) var mirrors: Set<UpstreamURL> = []
    package var machineServers = MachineServers.unused
    /// The endpoints whose path replaces `/v2`.
    package internal(set) var apiRoots: Set<UpstreamURL> = []
    /// Whether the registry is unlisted, and may be contacted directly under `registry.containerd_hosts`.
    package internal(set) var isDiscovered = false
    /// Other names that clients use for the registry.
    public var aliases: [RegistryHost] = []
    /// Rules applied to repository names before anything else; the first match wins.
    public var rewrites: [RepositoryRewrite] = []
    /// Whether a single-segment name means `library/<name>`.
    public var addsLibrary = false
    /// The hosts of token services that may receive the credential although they are outside the registry's
    /// registrable domain.
    public var tokenHosts: [String] = []
    /// The node's own credential, or nil for anonymous access.
    public var credential: RegistryCredential?
    /// Whether client credentials that the node does not recognize are tried at this registry.
    public var passesCredentials = true
    /// How long a tag is served without revalidation, and overrides by pattern of `repository:tag`. Nil if
    /// every pull revalidates its tag while the registry responds.
    public var freshFor: Duration? = RegistryUpstream.standardFreshFor
    package var freshness: [TagFreshness] = []
    /// PEM files: the CAs trusted for this registry in addition to the system's, and the node's client
    /// certificate and key.
    public var caFiles: [String] = []
    public var clientCertificateFile: String?
    public var clientKeyFile: String?
    /// Further trusted CAs, as PEM.
    package var authorities = ""

    /// The clients that may push through this node, which authenticates on their behalf; nil disables pushes.
    public var push: [AccessRule.Audience]?

    /// Set if this node hosts the registry.
    package internal(set) var hosted: HostedRegistry?

    /// The nodes that fetch the registry's images for this one, in order, instead of the registry's own
    /// endpoints. Parents use their own credentials. Client credentials are never sent to them, because it
    /// would be impossible to tell whether those or the parent's rules granted access.
    package private(set) var parents: [Upstream] = []

    /// The rules that the parents apply after `rewrites`.
    var parentRewrites = RewriteChain()
    /// The first segments of repositories that a parent could mistake for a registry.
    var ambiguousNames = ShortNames()

    /// Creates the entry for a registry that this node's configuration does not list.
    package init(
        _ host: RegistryHost, through parents: [Upstream],
        freshFor: Duration? = RegistryUpstream.standardFreshFor
    ) {
        self = RegistryUpstream(host: host, endpoints: []).through(parents)
        self.freshFor = freshFor
    }

    /// Returns a copy that reaches the registry through parents.
    package func through(_ parents: [Upstream]) -> RegistryUpstream {
        var upstream = self
        (upstream.parents, upstream.endpoints) = (parents, parents.map(\.base))
        (upstream.credential, upstream.passesCredentials) = (nil, false)
        return upstream
    }

    /// Whether the node presents a client certificate to the registry. The certificate is a credential that
    /// accompanies every request, so all of the registry's content is private and requests are made only as
    /// the node itself.
    package var wantsCertificate: Bool { clientCertificateFile != nil }

    public init(host: RegistryHost, endpoints: [UpstreamURL]) {
        self.host = host
        self.endpoints = endpoints
    }

    /// Returns how long a tag is served without revalidation: the duration of the first pattern that matches
    /// `repository:tag`, or else the registry's. Returns nil if neither is configured.
    package func freshFor(_ repository: Repository, _ tag: Tag) -> Duration? {
        guard !freshness.isEmpty else { return freshFor }
        let name = "\(repository.name):\(tag)"
        return freshness.first { $0.pattern.matches(name) }?.span ?? freshFor
    }
}

/// An override of how long tags are served without revalidation, for a pattern of `repository:tag`.
package struct TagFreshness: Sendable, Equatable {
    package var pattern: TextPattern
    package var span: Duration

    package init(_ pattern: String, _ span: Duration) {
        (self.pattern, self.span) = (TextPattern(pattern), span)
    }
}

/// The credential that authenticates the node at a registry: either a secret, or a source that provides one
/// on demand.
public enum RegistryCredential: Sendable, Equatable {
    case fixed(UpstreamCredential)
    /// A refresh token, exchanged at the registry's token service.
    case identityToken(String)
    /// A program `docker-credential-<name>` on the PATH, queried for `server` (Docker's credential helper
    /// protocol).
    case helper(name: String, server: String)
    /// A password that Amazon ECR issues for the node's AWS credentials.
    case ecr(ECRAccount)
    /// Like `helper`, with a fallback for when the program has no credential.
    indirect case stored(name: String, server: String, otherwise: RegistryCredential)
    /// Credentials for the repositories at or below given paths, with a fallback for all others.
    indirect case byPath([String: RegistryCredential], otherwise: RegistryCredential?)
}

/// A rule that rewrites repository names. `from` must match the whole name, with `*` matching any characters.
/// The first `*` in `to` is replaced with the text that the first `*` in `from` matched.
public struct RepositoryRewrite: Sendable, Hashable {
    public var from: String
    public var to: String

    public init(from: String, to: String) {
        self.from = from
        self.to = to
    }
}
