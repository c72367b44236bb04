import Glibc

/// The signals between `edgenode-hosts.service` and the other processes of edgenode. Each is an empty file in the
/// service's runtime directory, which the sender opens. A signal has no content, and is lost if the service does not run.
package enum HostsSignals {
    static let directory = "/run/edgenode-hosts"
    /// The file of a registry has its name, which contains a dot.
    static let outage = "outage"
    static let pull = "pull"
    /// This file exists while the DNS has yet to confirm an entry.
    private static let unconfirmedPath = directory + "/unconfirmed"

    /// Says that the node or its site cannot reach an upstream. Repeat it every few seconds.
    package static func reportOutage() { send(outage) }

    /// Says that a program is about to pull images, possibly without the docker command.
    package static func announcePull() { send(pull) }

    /// Says that dockerd has connected to a host.
    static func noteUse(of host: String) {
        if host.contains("."), !host.contains("/") { send(host) }
    }

    /// Blocks while an entry may be outdated, so that the node does not connect to its address.
    static func waitForConfirmation() {
        let deadline = ContinuousClock.now + HostsPlan.responseTimeout
        while access(unconfirmedPath, F_OK) == 0, ContinuousClock.now < deadline { usleep(2_000) }
    }

    static func setUnconfirmed(_ isUnconfirmed: Bool) {
        if isUnconfirmed { create(unconfirmedPath) } else { unlink(unconfirmedPath) }
    }

    /// Creates the files of the signals that are missing.
    static func prepare(registries: Set<String>) {
        for name in registries.union([outage, pull]) { create("\(directory)/\(name)") }
    }

    /// Unlike open(2), this is no signal.
    private static func create(_ path: String) {
        if mknod(path, S_IFREG, 0) == 0 { chmod(path, 0o444) }
    }

    private static func send(_ name: String) {
        let descriptor = open("\(directory)/\(name)", O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        if descriptor >= 0 { close(descriptor) }
    }
}
