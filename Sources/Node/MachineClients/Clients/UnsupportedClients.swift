import Problems

/// Finds the clients that edgenode cannot configure, so that none is passed over in silence.
enum UnsupportedClients {
    static func problems(on machine: Machine) -> [Problem] {
        var found: [(name: String, reason: String)] = []
        if let sign = signOfRootlessDocker(on: machine) {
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

    /// Returns the path of a running daemon's socket, or of a user's service.
    private static func signOfRootlessDocker(on machine: Machine) -> String? {
        let sockets = machine.root.names(in: "/run/user").map { "/run/user/\($0)" }.filter {
            machine.root.names(in: $0).contains("docker.sock")
        }
        if let directory = sockets.first { return directory + "/docker.sock" }
        for account in machine.accounts {
            let unit = account.home + "/.config/systemd/user/docker.service"
            if (try? machine.exists(unit, as: account)) == true { return unit }
        }
        return nil
    }
}
