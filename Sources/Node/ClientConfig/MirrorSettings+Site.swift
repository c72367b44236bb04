import Support

// The additional steps of the setup script at an enrolled site (docs/reference/clients.md).

extension MirrorSettings {
    var siteScriptFiles: [String] {
        site == nil ? [] : ["site-docker.sh", "site-containerd.sh", "site-go.sh"]
    }

    /// Returns the commands that run before and after a client's files are written.
    func siteCommands(for client: ContainerClient) -> (before: [String], after: [String]) {
        guard let site else { return ([], []) }
        if client == .containerd, hostsFolder == Self.standardHostsFolder { return ([], ["configure_cri"]) }
        guard client == .docker else { return ([], []) }
        let names = redirectableRegistries.map(\.text)
        guard let authority, hasAllRegistries || !names.isEmpty else { return ([], ["reload_docker"]) }
        // dockerd reads the system's CAs only once. The copies come first, because hosts.toml lists them.
        let copies = names.map { ["authority", authority.path, "/etc/docker/certs.d/\($0)/edgenode.crt"] }
        let mapping = ["map_registries", site.ports.map(String.init).joined(separator: " ")] + names
        func command(_ words: [String]) -> String {
            words.map { ShellText.argument($0) }.joined(separator: " ")
        }
        return (copies.map(command), [command(mapping), "reload_docker"])
    }
}
