import Problems

/// Finds the clients that edgenode cannot configure, so that none is passed over in silence.
enum UnsupportedClients {
    /// The file of a user's service, below the home.
    static let rootlessDockerUnit = "/.config/systemd/user/docker.service"

    /// - Parameter rootlessDockerUser: a user who has that file.
    static func problems(on machine: Machine, rootlessDockerUser: Account?) -> [Problem] {
        var found: [(name: String, reason: String)] = []
        if let sign = rootlessDockerSocket(on: machine)
            ?? rootlessDockerUser.map({ $0.home + rootlessDockerUnit })
        {
            found.append(
                (
                    "rootless docker",
                    "it has its own settings, and cannot reach this machine's loopback address (\(sign))"
                ))
        }
        if machine.root.exists("/snap/bin/docker") || machine.root.exists("/var/snap/docker/current") {
            found.append(("the docker snap", "it does not read /etc/docker, and snapd manages its service"))
        }
        for name in ["k0s", "microk8s"] where machine.program(name) != nil {
            found.append(
                (name, "its containerd has its own settings, which `edgenode client-config \(name)` prints"))
        }
        return found.map { Problem(.localClientUnsupported, subject: $0.name, ["reason": $0.reason]) }
    }

    private static func rootlessDockerSocket(on machine: Machine) -> String? {
        let sockets = machine.root.names(in: "/run/user").map { "/run/user/\($0)" }.filter {
            machine.root.names(in: $0).contains("docker.sock")
        }
        return sockets.first.map { $0 + "/docker.sock" }
    }
}
