import FeatureSettings
import GoGit
import GoModule
import PullThrough
import Routing
import Support
import Upstream

/// The settings of the Go module proxy: which modules it serves, and from which sources.
public struct GoModuleConfiguration: Sendable {
    public var upstreams: UpstreamList
    /// The upstreams for which the node has credentials.
    public var logins: Set<Upstream> = []
    /// Explicit settings of whether an upstream is queried for private modules. For the others it is
    /// inferred.
    public var takesPrivate: [Upstream: Bool] = [:]
    /// Modules that are fetched only from git repositories. The first matching entry applies.
    public var git: [GitSource] = []
    /// Modules that are published to this node and never requested from an upstream.
    public var hosted: [HostedModules] = []
    /// Modules that other nodes host.
    package var remote = RemoteModules()
    /// The directory for temporary files.
    public var workFolder = "/tmp"
    /// The modules that may be served. Requests for others get 403 with the reason.
    public var access = AccessPatterns()
    /// Modules that are in no checksum database. Their first checksum is pinned and their content stays
    /// private.
    public var privateModules = ModulePatterns()
    /// How long a list, `@latest` or the result of a branch query is served without revalidation.
    public var freshFor: Duration = .seconds(60)
    /// Overrides `freshFor` for branch queries.
    public var queriesFreshFor: Duration?
    /// Overrides `freshFor` for content from git.
    public var gitFreshFor: Duration?
    /// The timeout for the start of a module proxy's response, or nil for the general upstream timeout.
    public var responseTimeout: Duration?
    /// The longest that a client waits for the upstream to revalidate a cached response.
    public var refreshTimeout: Duration = NamePlan.waitLimit
    /// How long a "not found" response from the upstream is cached.
    public var missFor: Duration = .seconds(60)
    /// The minimum for `missFor`, used if the upstream responded quickly. If nil, `missFor` always applies.
    public var missForAtLeast: Duration?
    /// A zip up to this size, in bytes, is fetched in full on a range request.
    public var fillLimit: Int64 = 64 << 20
    /// The maximum number of cached "not found" responses.
    public var missesAtMost = 20_000
    /// How long verification waits for a checksum database after the last byte.
    public var databaseTimeout: Duration = .seconds(2)
    /// Whether the node looks up the modules that it fetches in a checksum database. Otherwise it pins their first checksums.
    public var consultsDatabases = true
    /// The interval at which verification of unverified content is retried.
    public var recheckEvery: Duration = .seconds(30)

    public init(upstreams: UpstreamList) {
        self.upstreams = upstreams
    }
}
