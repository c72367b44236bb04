import OCI

/// A parsed key of `auths` or `credHelpers`, such as `https://index.docker.io/v1/`, `quay.io`, `quay.io/team`
/// or `https://quay.io/v2/`.
struct DockerConfigKey {
    let key: String
    let host: RegistryHost
    /// The path of a namespace or repository, or empty for the whole registry.
    let path: String
    /// The lookup order in docker and podman: the key that they write, then the bare name, then legacy forms.
    let rank: Int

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
            let older = !isURL ? 2 : key.hasPrefix("https:") ? 3 : 4
            rank = key == DockerConfig.server(of: host) ? 0 : key == host.text ? 1 : older
        } else if !isURL, let repository = try? RepositoryName(rest.dropFirst()) {
            path = repository.text
            rank = 0
        } else {
            guard !isHub else { return nil }
            path = ""
            rank = 5
        }
    }
}
