import OCI
import Upstream

/// The servers through which containerd on this machine reaches registries (docs/images.md).
package struct ContainerdHosts: Sendable, Equatable {
    /// The settings in one registry's directory.
    package struct Entry: Sendable, Equatable {
        package var mirrors: [UpstreamURL] = []
        /// Replaces the registry's standard URL.
        package var server: UpstreamURL?
        /// The URLs with `override_path`.
        package var apiRoots: Set<UpstreamURL> = []
        package var caFiles: [String] = []

        package init() {}

        /// Returns the registry with these mirrors, this server and these CAs.
        package func applied(to registry: RegistryUpstream) -> RegistryUpstream {
            var upstream = registry
            // Like containerd, replace Docker Hub's name with its API host.
            let replacement = server.flatMap { $0.origin.host == RegistryHost.dockerHub.text ? nil : [$0] }
            let servers = replacement ?? registry.endpoints
            upstream.endpoints = mirrors + servers.filter { !mirrors.contains($0) }
            upstream.mirrors = Set(
                upstream.endpoints.dropLast().filter { $0.origin.authority != registry.host.text })
            upstream.apiRoots = apiRoots
            upstream.caFiles = caFiles
            return upstream
        }
    }

    package var entries: [RegistryHost: Entry] = [:]
    /// `_default`, which applies to registries without a directory.
    package var defaultEntry = Entry()
    /// The files and directories that were read.
    package var paths: [String] = []
    /// Describes each setting that the node cannot apply.
    package var warnings: [String] = []

    package init() {}

    /// Returns the registry with containerd's mirrors, server and CAs.
    package func applied(to registry: RegistryUpstream) -> RegistryUpstream {
        (entries[registry.host] ?? defaultEntry).applied(to: registry)
    }

    /// Returns the direct route to an unlisted registry, or nil if its name is local to a machine or a link.
    func upstream(_ host: RegistryHost) -> RegistryUpstream? {
        guard !host.isShort, let url = try? UpstreamURL(parsing: "https://\(host)"), !url.origin.isLoopback,
            NetworkAddress(url.origin.host)?.isRoutable != false
        else { return nil }
        return applied(to: RegistryUpstream(host: host, endpoints: [url]))
    }
}

extension NetworkAddress {
    /// False for loopback, unspecified, link-local and multicast addresses.
    package var isRoutable: Bool {
        if isLoopback { return false }
        if bytes.count == 4 { return (1..<224).contains(bytes[0]) && !bytes.starts(with: [169, 254]) }
        return bytes[0] < 0xfe && bytes.contains { $0 != 0 }
    }
}
