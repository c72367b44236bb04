/// A program, or a family of programs with common settings, that edgenode configures on its own machine.
package enum MachineClient: String, Codable, CaseIterable, Sendable {
    case docker
    case containerd
    /// Also buildah, skopeo and CRI-O.
    case podman
    case buildkit
    case k3s
    case rke2
    case go

    /// These have a directory for each registry, with its certificates and its `hosts.toml`.
    static let dockerHosts = "/etc/docker/certs.d"
    static let containerdHosts = "/etc/containerd/certs.d"
    static let containerdSocket = "/run/containerd/containerd.sock"
    static let containerdConfig = "/etc/containerd/config.toml"
    static let buildKitConfig = "/etc/buildkit/buildkitd.toml"

    /// The file in which K3s or RKE2 has its mirrors.
    var rancherRegistries: String { "/etc/rancher/\(rawValue)/registries.yaml" }

    /// The client is installed if one of these programs is.
    var programs: [String] {
        switch self {
        case .docker: ["dockerd"]
        case .podman: ["podman", "skopeo", "buildah", "crio"]
        case .buildkit: ["buildkitd"]
        case .containerd, .k3s, .rke2, .go: [rawValue]
        }
    }
}
