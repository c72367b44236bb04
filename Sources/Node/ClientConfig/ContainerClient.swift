/// A program that pulls images and can be configured to try a mirror first.
package enum ContainerClient: String, Sendable, CaseIterable {
    case docker
    case containerd
    case podman
    case buildkit
    case criO = "cri-o"
    case k3s
    case rke2
    case k0s
    case microk8s
}

/// The path and full text of a client's configuration file.
package struct ClientFile: Sendable, Equatable {
    /// The absolute path on the client's machine.
    package var path: String
    /// Ends with a line feed.
    package var text: String
}
