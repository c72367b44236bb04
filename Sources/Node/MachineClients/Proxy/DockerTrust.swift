import ClientProxy
import Support

/// How dockerd comes to trust the machine's CA, and which changes of it need a restart (Sources/Node/identity.md).
///
/// dockerd reads a registry's directory in `certs.d` for each pull. Before release 25, its builder knows only the
/// directories that existed at its start. The containerd image store ignores them when it requests a token, and so needs
/// the CA in `SSL_CERT_DIR`, which dockerd reads once.
struct DockerTrust {
    /// The directory that is added to `SSL_CERT_DIR`.
    static let directory = ProxySettings.directory + "/ca"

    /// Whether dockerd needs `directory` at its next start.
    let needsDirectory: Bool
    /// Whether the running dockerd has `directory`, and so keeps trusting the CA that it has found there.
    let hasLoadedDirectory: Bool
    private let info: DockerDaemon.Info?
    private let usesProxy: Bool
    /// Nil unless the proxy is set up.
    private let previous: ProxySettings?
    private let stamp: String

    /// Blocks.
    init(_ docker: DockerDaemon, on machine: Machine) {
        func hasDirectory(_ path: String) -> Bool? {
            (try? machine.root.read(path))?.contains(Self.directory.utf8)
        }
        let isConfigured = hasDirectory(DockerProxySetup.environmentFile) == true
        let isAnnounced = docker.settings?.value(at: ["features", "containerd-snapshotter"]) == "true"
        info = docker.info
        needsDirectory = isAnnounced || docker.info?.hasContainerdStore ?? isConfigured
        hasLoadedDirectory =
            docker.isRunning && docker.process.flatMap { hasDirectory("/proc/\($0)/environ") } ?? isConfigured
        previous = ProxySettings.read(from: machine.root.locate(ProxySettings.path))
        let hasProxy = docker.info.map { $0.httpsProxy == ProxySettings.dockerProxyURL }
        usesProxy = docker.isRunning && hasProxy ?? (previous != nil)
        stamp = machine.root.stamp(of: DockerDaemon.pidFile)
    }

    /// Returns the restart that dockerd needs to trust the CA for these registries, and no replaced CA. Returns nil if it
    /// needs none, or must restart anyway before it uses the proxy.
    func restart(for registries: [String], hasNewKey: Bool) -> ProxySettings.Restart? {
        guard usesProxy else { return nil }
        let unfinished = previous?.restart.flatMap { $0.stamp == stamp ? $0 : nil }
        let known = previous.map {
            $0.tunnels + ($0.restart.flatMap { unfinished == nil ? $0.tunnels : nil } ?? [])
        }
        let trusted: [String]
        if info?.hasContainerdStore ?? needsDirectory {
            trusted = hasNewKey || !hasLoadedDirectory ? [] : known ?? []
        } else if (info?.release ?? 0) < 25 {
            // Without earlier settings, the client script has made the directories before dockerd started.
            trusted = known ?? registries
        } else {
            trusted = registries
        }
        let restart = ProxySettings.Restart(
            pidFile: DockerDaemon.pidFile, stamp: stamp, tunnels: registries.filter { !trusted.contains($0) },
            endsTrust: hasNewKey && hasLoadedDirectory || unfinished?.endsTrust == true)
        return restart.tunnels.isEmpty && !restart.endsTrust ? nil : restart
    }
}
