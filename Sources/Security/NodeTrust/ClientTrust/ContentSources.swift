/// The servers from which a node's own settings make it fetch, so that a machine can compare them with its clients' mirrors.
package struct ContentSources: Codable, Sendable, Equatable {
    /// By registry, in order: the URL of each server's API, or the registry's name for its own server. A registry without an
    /// entry comes from its own server or from a parent.
    package var registries: [String: [String]] = [:]
    /// The URLs of the module proxies, or nil for the default.
    package var modules: [String]?

    package init() {}
}
