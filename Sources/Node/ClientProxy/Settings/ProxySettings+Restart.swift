import Glibc

extension ProxySettings {
    /// A restart of dockerd that a change of the machine's CA waits for.
    package struct Restart: Codable, Equatable, Sendable {
        package let pidFile: String
        /// The stamp of that file before the restart.
        package let stamp: String
        /// The registries that pass through untouched until then.
        package let tunnels: [String]
        /// Whether dockerd trusts a replaced CA until then.
        package let endsTrust: Bool

        package init(pidFile: String, stamp: String, tunnels: [String], endsTrust: Bool) {
            self.pidFile = pidFile
            self.stamp = stamp
            self.tunnels = tunnels
            self.endsTrust = endsTrust
        }

        /// Blocks.
        var hasHappened: Bool { Self.stamp(of: pidFile) != stamp }

        /// Returns a text that changes whenever a file is created or written again. Blocks.
        package static func stamp(of path: String) -> String {
            var status = stat()
            guard stat(path, &status) == 0 else { return "missing" }
            return "\(status.st_ino):\(status.st_mtim.tv_sec).\(status.st_mtim.tv_nsec)"
        }
    }
}
