import Gossip

/// The `[[access.oidc]]` tables and the settings for login tokens.
package struct IdentitySettings: Sendable, Equatable {
    package var providers: [Provider] = []
    package var loginLifetime = Duration.seconds(30 * 86_400)
    /// The nodes, besides this one and the members with the role `issuer`, whose login tokens count.
    package var loginKeys: [NodeID] = []

    package init() {}
}
