import NodeTrust
import OCI
import Support

// The additional steps of the setup script at an enrolled site (docs/fleet/client-nodes.md).

extension MirrorSettings {
    var siteScriptFiles: [String] {
        site == nil ? [] : ["relay.sh", "site-docker.sh", "site-containerd.sh", "site-go.sh"]
    }

    /// Returns the commands that run before and after a client's files are written.
    func siteCommands(for client: ContainerClient) -> (before: [String], after: [String]) {
        guard let site else { return ([], []) }
        if client == .containerd, hostsFolder == Self.standardHostsFolder {
            let fallback =
                "put_default_hosts \(hostsFolder) \(ShellText.quoted(String(defaultHosts.text.dropLast())))"
            return ([], (hasAllRegistries && fallsBack ? [fallback] : []) + ["configure_cri"])
        }
        return client == .docker ? dockerCommands(at: site) : ([], [])
    }

    /// Settings for some registries leave dockerd without a proxy, which would apply to all.
    private func dockerCommands(at site: ClientSetupInfo.Site) -> (before: [String], after: [String]) {
        guard !writesOnlySettings else { return (["use_mirrors_only"], ["reload_docker"]) }
        func list(_ words: [String]) -> String { ShellText.quoted(words.joined(separator: " ")) }
        let names = registries.map(\.name).filter { $0 != .dockerHub }.map(\.text)
        let headOffice = list(redirectableRegistries.map(\.text))
        let ports = list(site.ports.map(String.init))
        guard let registryAuthority, hasAllRegistries else {
            return (["configure_without_proxy \(ports) \(headOffice)"], ["reload_docker"])
        }
        let pem = ShellText.quoted(String(registryAuthority.dropLast()))
        return (
            ["configure_docker_proxy \(list(names)) \(headOffice)", "registry_ca=\(pem)"]
                + names.map { "trust_registry_ca \(ShellText.argument($0)) \"$registry_ca\"" },
            ["activate_docker_proxy \(ports) \(headOffice)\(restartsDocker ? " restart" : "")"]
        )
    }
}
