/// The identity used for an upstream request. Content fetched with a credential is private, unless the same
/// repository is known to allow anonymous access.
public enum UpstreamIdentity: Hashable, Sendable {
    /// No credentials, so only public content is available.
    case anonymous
    /// The node's configured credentials for the registry, if any.
    case node
    /// The client's own credential, which is used only for its requests and never stored.
    case client(UpstreamCredential)
}
