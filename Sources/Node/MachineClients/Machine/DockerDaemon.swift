import Glibc
import Support
import Upstream

/// The system's dockerd: its settings, and its state if it is running.
package struct DockerDaemon: Sendable {
    /// The fields of `docker info`.
    package struct Info: Decodable, Sendable {
        private struct RegistryConfig: Decodable {
            enum CodingKeys: String, CodingKey { case mirrors = "Mirrors" }

            let mirrors: [String]?
        }

        private enum CodingKeys: String, CodingKey {
            case version = "ServerVersion"
            case running = "ContainersRunning"
            case paused = "ContainersPaused"
            case hasLiveRestore = "LiveRestoreEnabled"
            case httpsProxy = "HttpsProxy"
            case noProxy = "NoProxy"
            case driverStatus = "DriverStatus"
            case registryConfig = "RegistryConfig"
            case rootDirectory = "DockerRootDir"
        }

        let version: String
        private let running: Int
        private let paused: Int
        private let hasLiveRestore: Bool?
        /// With a password masked.
        package let httpsProxy: String?
        package let noProxy: String?
        let rootDirectory: String?
        private let driverStatus: [[String]]?
        private let registryConfig: RegistryConfig?

        /// Whether a restart would leave all containers running.
        package var survivesRestart: Bool { running + paused == 0 || hasLiveRestore == true }
        /// The first number of the version.
        var release: Int? { Int(version.prefix { $0.isNumber }) }
        var mirrors: [String] { registryConfig?.mirrors ?? [] }
        var hasContainerdStore: Bool {
            (driverStatus ?? []).joined().contains { $0.hasPrefix("io.containerd.snapshotter") }
        }
    }

    package static let settingsPath = "/etc/docker/daemon.json"
    package static let pidFile = "/var/run/docker.pid"
    static let hostOption = "--host=unix:///var/run/docker.sock"

    /// `daemon.json` without edgenode's changes, or nil if it is unreadable or invalid.
    package var settings: JSONText?
    /// The words of dockerd's command line, and those of the files that may supply it.
    package var options: [String] = []
    /// The ID of the running process.
    var process: pid_t?
    package var isRunning = false
    /// Nil if dockerd is stopped or does not answer.
    package var info: Info?
    /// Whether this is release 28.5 or later with the containerd image store.
    var readsHostsFiles = false

    /// Whether `hosts.toml` files give dockerd a mirror for every registry, so that it needs no proxy. Such a file would
    /// turn off the insecure networks, and the mirrors and insecure registries on the command line.
    package var usesHostsFiles: Bool {
        let hasNetworks = insecureRegistries.contains {
            $0.contains("/") && !["127.0.0.0/8", "::1/128"].contains($0)
        }
        let hasOptions = has(option: "--insecure-registry") || has(option: "--registry-mirror")
        return readsHostsFiles && settings != nil && !hasNetworks && !hasOptions
    }

    var insecureRegistries: [String] {
        (settings?.strings(at: ["insecure-registries"]) ?? []).map { entry in
            let name = entry.firstRange(of: "://").map { entry[$0.upperBound...] } ?? entry[...]
            return name.trimmed { $0 == "/" }
        }
    }

    /// Whether dockerd accepts any certificate from a server, as far as that shows without a DNS lookup.
    func isInsecure(_ origin: UpstreamOrigin) -> Bool {
        let ofOptions = zip(options, options.dropFirst()).filter { $0.0 == "--insecure-registry" }.map(\.1)
        let entries = insecureRegistries + ofOptions
        return origin.isLoopback || entries.contains(origin.authority)
            || ProxyExceptions(entries.filter { $0.contains("/") }).contains(origin)
    }

    package func has(option: String) -> Bool { options.contains(option) }

    package func value(of option: String) -> String? {
        options.lastIndex(of: option).flatMap { options.dropFirst($0 + 1).first }
    }

    /// Splits a command line, or a file that sets one, into options and their values.
    static func words(in text: String) -> [String] {
        MarkedText.lines(of: text.utf8).map(TextDecoding.trimmed)
            .filter { !$0.hasPrefix("#") && !$0.hasPrefix(";") }
            .flatMap { $0.split { $0.isWhitespace || "\0\"'=".contains($0) }.map(String.init) }
    }

    /// - Parameter version: text whose first number is dockerd's release.
    static func supportsHostsFiles(version: String) -> Bool {
        let numbers = version.split { !$0.isNumber }.prefix(2).compactMap { Int($0) }
        return numbers.count == 2 && !numbers.lexicographicallyPrecedes([28, 5])
    }
}
