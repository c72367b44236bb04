import OCI
import PullThrough
import RegistryCore

/// The settings of the registry server that apply to all registries.
public struct RegistryServerSettings: Sendable {
    /// The longest that a client waits for the upstream to revalidate a cached tag or list.
    public var refreshTimeout: Duration = NamePlan.waitLimit
    /// Whether public content is served while Docker Hub refuses all anonymous requests.
    package var servesWhenRefused = true
    /// How long a "not found" response from the upstream is cached.
    public var missFor: Duration = .seconds(60)
    /// The minimum for `missFor`, used if the upstream responded quickly. If nil, `missFor` always applies.
    public var missForAtLeast: Duration?
    /// This machine's addresses, from which clients may introduce unlisted registries.
    package var localAddresses: [String] = []
    /// The maximum number of cached "not found" responses, counted separately for anonymous requests and the
    /// node's own.
    public var missesAtMost = 20_000
    /// How long a list of tags or referrers is served without revalidation.
    public var listsFreshFor: Duration = .seconds(60)
    /// The maximum size, in bytes, of a blob whose size no manifest states.
    public var blobLimit: Int64 = 1 << 40
    /// A blob up to this size, in bytes, is fetched in full if a range request covers much of it.
    public var fillLimit: Int64 = 64 << 20
    /// The delay before each retry of a failed upstream request for a manifest.
    public var retryPauses: [Duration] = [.milliseconds(300), .seconds(1)]
    /// The file that stores the credentials for undelivered pushes, or nil to keep them only in memory.
    public var pushCredentials: String?
    /// The registries against which credentials unknown to this node are checked at login. Nil accepts them
    /// unchecked.
    public var loginRegistries: [RegistryHost]?

    public init() {}

    /// The patterns of the references that retain queued pushes until they are delivered.
    package static let pushPatterns = [PendingPush.prefix + "*", PendingPush.blobPrefix + "*"]
}
