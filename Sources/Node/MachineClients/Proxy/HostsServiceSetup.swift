import Certificates
import ClientProxy
import NodeConfig
import OCI
import Upstream

/// Chooses the names that `edgenode-hosts.service` may enter in /etc/hosts, and turns that service on or off
/// (Sources/Node/client-nodes.md, "Entries in /etc/hosts"). All methods block.
struct HostsServiceSetup {
    static let unit = "edgenode-hosts.service"
    /// The limit on the names that are not built in.
    private static let nameLimit = 16

    let machine: Machine

    /// - Parameter tunnels: the registries that dockerd pulls through the proxy.
    func addNames(for docker: DockerDaemon, tunnels: [RegistryHost], to settings: inout ProxySettings) {
        // Such a dockerd resolves no name before it asks its mirror, but the docker command does before release 29.
        if docker.usesHostsFiles, release(of: "docker") >= 29 { return }
        let registries = (docker.usesHostsFiles ? machine.facts.registries : tunnels).filter {
            $0 != .dockerHub
        }
        let builtIn = Set(PublicRegistries.all.flatMap { [$0.upstream.host] + $0.upstream.aliases })
        let inRollouts = registries.filter { machine.facts.rolloutRegistries?.contains($0.text) == true }
        // Every node offers the built-in registries, so most of them are never used.
        var expected = Set(
            Self.hostNames(of: inRollouts + registries.filter { !builtIn.contains($0) }).prefix(
                Self.nameLimit))
        if (20...27).contains(release(of: "dockerd")) { expected.insert(RegistryHost.dockerHub.text) }
        let others = Set(Self.hostNames(of: registries.filter(builtIn.contains))).subtracting(expected)
        settings.offlineHosts = expected.sorted()
        settings.outageHosts = others.isEmpty ? nil : others.sorted()
        // Without the proxy, dockerd itself connects to the address of an entry, which may be outdated.
        if docker.usesHostsFiles { settings.immediateHosts = Set(Self.hostNames(of: inRollouts)).sorted() }
        let root = docker.value(of: "--data-root") ?? docker.settings?.string(at: ["data-root"])
        settings.dockerRoot = root == ProxySettings.defaultDockerRoot ? nil : root
    }

    func addCommands(for settings: ProxySettings, to plan: inout ClientPlan) {
        // The user turns the service off by masking it.
        switch (machine.fileState(ofUnit: Self.unit), settings.hostNames.isEmpty) {
        case ("disabled", false):
            let text = "enable \(Self.unit), which keeps docker from waiting for a silent DNS server"
            plan.commands.append(
                PlannedCommand(text, .afterFiles) {
                    try $0.systemctl("enable", Self.unit)
                    // Starting it would also start a node that the user has stopped.
                    if $0.isActive("edgenode.service") { try $0.systemctl("start", Self.unit) }
                })
        case ("enabled", true):
            plan.commands.append(
                PlannedCommand("disable \(Self.unit), which this machine does not need", .afterFiles) {
                    try $0.systemctl("disable", "--now", Self.unit)
                })
        default: break
        }
        // Release 0.6.0 leaves the lines that another program has reformatted.
        if !machine.isActive(Self.unit) { addCleanup(to: &plan) }
    }

    /// Removes the service's entries while the settings still have its names.
    func addCleanup(to plan: inout ClientPlan) {
        guard machine.root.isLive, HostsState.hasEntries else { return }
        plan.commands.append(
            PlannedCommand("remove edgenode's entries from /etc/hosts", .beforeFiles) { _ in
                try HostsState.removeEntries()
            })
    }

    /// Leaves out the names that depend on the resolver's search list or on multicast DNS.
    private static func hostNames(of registries: [RegistryHost]) -> [String] {
        let hosts = registries.compactMap { UpstreamOrigin(authority: $0.text).flatMap { HostName($0.host) } }
        return hosts.filter { !$0.isAddress }.map(\.description).filter {
            $0.contains(".") && !$0.hasSuffix(".local")
        }
    }

    /// Returns the first number of a program's version, or 0.
    private func release(of program: String) -> Int {
        let version = (try? machine.run([program, "--version"], within: .seconds(30))) ?? ""
        return version.split { !$0.isNumber }.first.flatMap { Int($0) } ?? 0
    }
}
