import OCI
import Routing
import Upstream

/// The built-in registries, all of which allow anonymous pulls of at least some images.
package enum PublicRegistries {
    package static let all: [RegistryEntry] = [
        dockerHub,
        registry("ghcr.io"),
        registry("quay.io"),
        registry("registry.k8s.io"),
        registry("gcr.io"),
        registry("mirror.gcr.io"),
        registry("mcr.microsoft.com"),
        registry("public.ecr.aws"),
        registry("registry.gitlab.com"),
        registry("nvcr.io"),
        registry("registry.access.redhat.com"),
        registry("registry.fedoraproject.org"),
        registry("registry.opensuse.org"),
        registry("registry.suse.com"),
        registry("docker.elastic.co"),
        registry("container-registry.oracle.com"),
        registry("cgr.dev"),
        registry("codeberg.org"),
        // ghcr.io serves its content and issues its tokens.
        registry("lscr.io", tokenHosts: ["ghcr.io"]),
    ]

    /// Docker Hub's API host differs from the host in image names (https://docs.docker.com/docker-hub/).
    private static var dockerHub: RegistryEntry {
        var upstream = RegistryUpstream(
            host: .dockerHub,
            endpoints: [UpstreamOrigin(scheme: .https, host: "registry-1.docker.io").url])
        upstream.aliases = ["index.docker.io", "registry-1.docker.io"].map(host)
        upstream.addsLibrary = true
        return RegistryEntry(upstream)
    }

    private static func registry(_ name: String, tokenHosts: [String] = []) -> RegistryEntry {
        var upstream = RegistryUpstream(host: host(name), endpoints: [host(name).standardURL])
        upstream.tokenHosts = tokenHosts
        return RegistryEntry(upstream)
    }

    private static func host(_ name: String) -> RegistryHost {
        do {
            return try RegistryHost(name)
        } catch {
            preconditionFailure("invalid name of a built-in registry: \(error)")
        }
    }
}

extension RegistryHost {
    /// The default URL of a registry: `https://` followed by its name.
    package var standardURL: UpstreamURL {
        do {
            return try UpstreamURL(parsing: "https://\(text)")
        } catch {
            preconditionFailure("a registry host must form a valid URL: \(error)")
        }
    }
}
