import OCI

/// A parsed key of `auths` or `credHelpers`, such as `https://index.docker.io/v1/`, `quay.io`, `quay.io/team`
/// or `https://quay.io/v2/`.
struct DockerConfigKey {
    /// The forms of a key, in the order in which docker and podman look them up.
    enum Rank: Comparable {
        /// The key that they write themselves.
        case canonical
        case hostName
        /// Another name of the host, or one with the path of the API.
        case legacyName
        case httpsURL
        case httpURL
        case ignoredPath
    }

    let key: String
    let host: RegistryHost
    /// The path of a namespace or repository, or empty for the whole registry.
    let path: String
    let rank: Rank

    /// Returns nil for a key that is not a registry, and for docker's tokens for Docker Hub's own API, which
    /// are stored under `https://index.docker.io/v1/access-token` and `.../refresh-token`. Any other URL path
    /// is ignored.
    init?(_ key: String) {
        self.key = key
        var text = key[...]
        for scheme in ["https://", "http://"] where text.hasPrefix(scheme) {
            text = text.dropFirst(scheme.count)
        }
        let name = text.prefix { $0 != "/" }
        guard let named = try? RegistryHost(name) else { return nil }
        let isHub = ["docker.io", "index.docker.io", "registry-1.docker.io"].contains(named.text)
        host = isHub ? .dockerHub : named
        let rest = text.dropFirst(name.count)
        let isURL = text.startIndex != key.startIndex
        if ["", "/", "/v1", "/v1/", "/v2", "/v2/"].contains(rest) {
            path = ""
            let legacy: Rank = !isURL ? .legacyName : key.hasPrefix("https:") ? .httpsURL : .httpURL
            rank = key == DockerConfig.server(of: host) ? .canonical : key == host.text ? .hostName : legacy
        } else if !isURL, let repository = try? RepositoryName(rest.dropFirst()) {
            path = repository.text
            rank = .canonical
        } else {
            guard !isHub else { return nil }
            path = ""
            rank = .ignoredPath
        }
    }
}
