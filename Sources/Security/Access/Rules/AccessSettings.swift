import Support
import Upstream

/// All settings of access control.
public struct AccessSettings: Sendable, Equatable {
    public var users: [AccessUser] = []
    public var tokens: [AccessToken] = []
    /// The first rule that matches both client and content applies. If none does, public content is granted.
    public var rules: [AccessRule] = []
    /// The access lists of hosted registries, hosted modules and push-through registries.
    public var lists: [AccessList] = []
    /// Whether status, metrics and catalog are shown to every client, or only to users and tokens.
    public var showsStatusToAnyone = true
    /// Whether the registry challenges clients without credentials before they name an image.
    public var challenges = false
    /// Whether clients with a private address may pull with an upstream registry's credentials without TLS.
    public var acceptsPlaintextRegistryCredentials = false
    /// How long a correct password is accepted without being hashed again.
    public var rememberFor: Duration = .seconds(600)
    /// The networks whose clients may use the node without a login; nil for all clients. See `LoginGate`.
    package var anonymousNetworks: [IPNetwork]?
    /// Whether a site without a scope of its own gets only the private content of its rollouts and patterns.
    package var limitsSites = false
    /// The content that every enrolled site may pull besides its rollouts.
    package var sitePatterns: [ContentPattern] = []

    public init() {}
}
