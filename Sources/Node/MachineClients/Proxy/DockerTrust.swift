import ClientProxy
import Support

/// How dockerd comes to trust the machine's CA, and which changes of it need a restart (Sources/Node/identity.md).
///
/// dockerd reads a registry's directory in `certs.d` for each pull. Its builder keeps the CAs with which it has
/// resolved an image, and before release 25 knows only the directories that existed at its start. The containerd image store
/// ignores them when it requests a token, and so needs the CA in `SSL_CERT_DIR`, which dockerd reads once.
struct DockerTrust {
    /// The directory that is added to `SSL_CERT_DIR`.
    static let directory = ProxySettings.directory + "/ca"

    /// Whether dockerd needs `directory` at its next start.
    let needsDirectory: Bool
    /// Whether the running dockerd has `directory`, and so keeps trusting the CA that it has found there.
    let hasLoadedDirectory: Bool
    /// The stamp of dockerd's PID file.
    let stamp: String
    private let info: DockerDaemon.Info?
    private let usesProxy: Bool
    /// Nil unless the proxy is set up.
    private let previous: ProxySettings?
    /// Whether no run has seen this dockerd yet. Each start of dockerd triggers an update.
    private let hasJustStarted: Bool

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
        let stamp = machine.root.stamp(of: DockerDaemon.pidFile)
        self.stamp = stamp
        hasJustStarted = machine.records.dockerAuthority?.dockerdStamp.map { $0 != stamp } ?? false
    }

    /// Whether dockerd trusts a new key of the CA, and only that, without a restart.
    var acceptsNewKey: Bool { !usesProxy || hasJustStarted && !hasLoadedDirectory && !usesContainerdStore }

    private var usesContainerdStore: Bool { info?.hasContainerdStore ?? needsDirectory }

    /// Returns the restart that dockerd needs to trust the CA for these registries, and no replaced CA. Returns nil if it
    /// needs none, or must restart anyway before it uses the proxy.
    func restart(for registries: [String], hasNewKey: Bool) -> ProxySettings.Restart? {
        guard usesProxy else { return nil }
        let unfinished = previous?.restart.flatMap { $0.stamp == stamp ? $0 : nil }
        let earlier = (previous?.tunnels ?? []) + (previous?.restart?.tunnels ?? [])
        // Without earlier settings, dockerd has had the client script's directories since its start, but never this CA.
        let replacesKey = hasNewKey && previous != nil && !acceptsNewKey
        let waiting = registries.filter { registry in
            if replacesKey || unfinished?.tunnels.contains(registry) == true { return true }
            if usesContainerdStore { return !hasLoadedDirectory || !earlier.contains(registry) }
            return (info?.release ?? 0) < 25 && previous != nil && !earlier.contains(registry)
        }
        let endsTrust = replacesKey || unfinished?.endsTrust == true
        guard endsTrust || !waiting.isEmpty else { return nil }
        return ProxySettings.Restart(
            pidFile: DockerDaemon.pidFile, stamp: stamp, tunnels: waiting, endsTrust: endsTrust)
    }
}
