import Support

// Generates the files of each client. docs/clients.md links to the description of each format.

extension MirrorSettings {
    /// Without a list, the registry itself would also have the capability `referrers`, and docker 29 would ask only the
    /// registry for the referrers of an attestation. If no host has it, docker asks the nodes by tag.
    package static let serverCapabilities = ["pull", "resolve", "push"]
    /// docker 28.5 and containerd before 2.2 reject a file with the capability `referrers`.
    package static let nodeCapabilities = ["pull", "resolve"]

    /// Docker's daemon.json. Docker uses these mirrors only for Docker Hub's images, and only at the root of
    /// a host. Non-loopback nodes on plain HTTP are also listed as insecure, so that other registries' images
    /// can be pulled with the node's address as a prefix. The relay is never listed, because Docker does not verify
    /// the certificate of a mirror on loopback.
    var dockerDaemon: ClientFile {
        func list(_ texts: [String]) -> String { texts.map(Self.quoted).joined(separator: ", ") }
        var lines = ["  \"registry-mirrors\": [\(list(directNodes.map(\.description)))]"]
        let insecure = directNodes.filter { $0.scheme == .http && !$0.isLoopback }
        if !insecure.isEmpty {
            lines.append("  \"insecure-registries\": [\(list(insecure.map(\.authority)))]")
        }
        return ClientFile(
            path: "/etc/docker/daemon.json", text: "{\n" + lines.joined(separator: ",\n") + "\n}\n")
    }

    /// Returns the hosts.toml that containerd reads, as does Docker since release 28.5. The registry is also in
    /// the path, because lazy snapshotters request layers without `?ns=`. A node that is powered off delays
    /// each request by `dial_timeout`.
    package func hosts(of registry: Registry, below folder: String) -> ClientFile {
        let path = "\(folder)/\(registry.name)/hosts.toml"
        var lines = [
            "# \(TerminalText.line(path))",
            "server = \(Self.quoted(fallsBack ? "\(registry.server)" : "\(nodes[0])/v2/\(registry.name)"))",
            Self.capabilitiesLine(Self.serverCapabilities),
        ]
        if !fallsBack { lines.append("override_path = true") }
        lines += nodes.flatMap { hostTable("\($0)/v2/\(registry.name)", overridesPath: true) }
        return Self.file(path, lines)
    }

    /// The hosts.toml that containerd 1.7 and later read for a registry that has none of its own.
    var defaultHosts: ClientFile {
        let path = "\(hostsFolder)/_default/hosts.toml"
        return Self.file(path, ["# \(path)"] + nodes.flatMap { hostTable("\($0)", overridesPath: false) })
    }

    private func hostTable(_ url: String, overridesPath: Bool) -> [String] {
        var lines = ["", "[host.\(Self.quoted(url))]", "  " + Self.capabilitiesLine(Self.nodeCapabilities)]
        if overridesPath { lines.append("  override_path = true") }
        lines.append("  dial_timeout = \"2s\"")
        if let caFile { lines.append("  ca = \(Self.quoted(caFile))") }
        return lines
    }

    /// Returns the hosts.toml files for the nodes' own addresses.
    package func ownHosts(for client: ContainerClient) -> [ClientFile] {
        guard let folder = hostsFolder(of: client) else { return [] }
        return plainHostingNodes.map { node in
            let path = "\(folder)/\(node.authority)/hosts.toml"
            let url = Self.quoted(node.description)
            // containerd 1.6 rejects a file without a host table, and then uses HTTPS.
            return Self.file(path, ["# \(TerminalText.line(path))", "server = \(url)", "", "[host.\(url)]"])
        }
    }

    /// The file that podman, buildah, skopeo and CRI-O read. They identify the registry to the node by the
    /// path, and do not support registries named by IPv6 address.
    var containersRegistries: ClientFile {
        let path = "/etc/containers/registries.conf.d/edgenode.conf"
        var lines = ["# \(path)"]
        for registry in registries where !registry.name.text.hasPrefix("[") {
            lines += [
                "", "[[registry]]", "prefix = \(Self.quoted(registry.name.text))",
                "location = \(Self.quoted(fallsBack ? registry.name.text : "\(nodes[0].authority)/\(registry.name.segment)"))",
            ]
            if (fallsBack ? registry.server : nodes[0]).scheme == .http { lines.append("insecure = true") }
            for node in nodes {
                lines += [
                    "", "[[registry.mirror]]",
                    "location = \(Self.quoted("\(node.authority)/\(registry.name.segment)"))",
                ]
                if node.scheme == .http { lines.append("insecure = true") }
            }
        }
        for node in plainHostingNodes {
            let name = Self.quoted(node.authority)
            lines += ["", "[[registry]]", "prefix = \(name)", "location = \(name)", "insecure = true"]
        }
        return Self.file(path, lines)
    }

    /// BuildKit's file. BuildKit resolves names as containerd does, and reads a mirror's connection settings
    /// from the mirror's own table.
    var buildkitDaemon: ClientFile {
        let path = "/etc/buildkit/buildkitd.toml"
        let mirrors = nodes.map { Self.quoted($0.authority) }.joined(separator: ", ")
        var lines = ["# \(path)"]
        for registry in registries {
            lines += ["", "[registry.\(Self.quoted(registry.name.text))]", "  mirrors = [\(mirrors)]"]
            if registry.server.scheme == .http { lines.append("  http = true") }
        }
        for node in nodes where node.scheme == .http || caFile != nil {
            lines += ["", "[registry.\(Self.quoted(node.authority))]"]
            if node.scheme == .http { lines.append("  http = true") }
            if let caFile { lines.append("  ca = [\(Self.quoted(caFile))]") }
        }
        return Self.file(path, lines)
    }

    /// The file from which K3s or RKE2 generates containerd's files, with the registry itself as the last fallback.
    func rancherRegistries(of client: ContainerClient) -> ClientFile {
        let path = "/etc/rancher/\(client.rawValue)/registries.yaml"
        var lines = ["# \(path)", "mirrors:"]
        for registry in registries {
            lines +=
                ["  \(Self.quoted(registry.name.text)):", "    endpoint:"]
                + nodes.map { "      - \(Self.quoted($0.description))" }
            if registry.server.scheme == .http, fallsBack {
                lines.append("      - \(Self.quoted(registry.server.description))")
            }
        }
        for node in plainHostingNodes {
            lines += [
                "  \(Self.quoted(node.authority)):", "    endpoint:",
                "      - \(Self.quoted(node.description))",
            ]
        }
        if let caFile {
            lines.append("configs:")
            for node in nodes {
                lines += [
                    "  \(Self.quoted(node.authority)):", "    tls:",
                    "      ca_file: \(Self.quoted(caFile))",
                ]
            }
        }
        return Self.file(path, lines)
    }

    private static func capabilitiesLine(_ names: [String]) -> String {
        "capabilities = [\(names.map(quoted).joined(separator: ", "))]"
    }

    private static func file(_ path: String, _ lines: [String]) -> ClientFile {
        ClientFile(path: path, text: lines.joined(separator: "\n") + "\n")
    }

    private static func quoted(_ text: String) -> String { StringLiteral.quoted(text) }
}

extension MirrorSettings {
    /// Returns the remaining manual steps for the user.
    /// - Parameter isWritten: whether the files and the CA certificate are installed rather than printed.
    package func notes(for client: ContainerClient, isWritten: Bool = false) -> [String] {
        var notes: [String] = []
        if let node = nodes.first(where: \.isLoopback), site == nil || !isWritten {
            notes.append(
                "\(node) is reachable only from this machine; for other machines use --url http://<host>:<port>"
            )
        }
        if !isWritten {
            if let authority { notes.append("save \(nodes[0])/client-config/ca.crt as \(authority.path)") }
            notes += authorityPlaces(for: client).map { source, path in
                "install the CA certificate where the client looks for it: install -D -m 644 \(ShellText.argument(source)) \(ShellText.argument(path))"
            }
            notes.append(
                "copying these files by hand can disable the client's existing certificates, mirrors and registry blocks; use --into / to keep them"
            )
        }
        if !fallsBack, [.docker, .buildkit].contains(client) {
            notes.append(
                "\(client.rawValue) always falls back to the registry; block the registry in the firewall")
        } else if !fallsBack, [.k3s, .rke2].contains(client) {
            notes.append(
                "to end the fallback, set disable-default-registry-endpoint: true in /etc/rancher/\(client.rawValue)/config.yaml"
            )
        }
        let isApplied = isWritten && site != nil
        switch client {
        case .docker:
            if !isApplied {
                notes.append(
                    (isWritten ? "now run" : "merge it into an existing /etc/docker/daemon.json, then")
                        + ": systemctl reload docker")
            }
            if !isHubDefault {
                notes.append(
                    "docker does not name the registry when it pulls Docker Hub images from a mirror, but this"
                        + " node's registry.default is another registry: set it to \"docker.io\"")
            }
            // With its proxy, dockerd pulls every registry from the nodes.
            if isApplied, registryAuthority != nil, hasAllRegistries, !writesOnlySettings { break }
            notes.append(
                "docker before release 28.5, or without its containerd image store, mirrors docker.io only;"
                    + " pull from other registries as \(directNodes[0].authority)/quay.io/...")
        case .containerd:
            guard hostsFolder == Self.standardHostsFolder else { break }
            defer { notes.append("ctr reads these files with --hosts-dir /etc/containerd/certs.d") }
            if isApplied { break }
            notes.append(
                """
                for Kubernetes, set config_path in /etc/containerd/config.toml, then: systemctl restart containerd
                  # release 2.x
                  version = 3
                  [plugins."io.containerd.cri.v1.images".registry]
                    config_path = "/etc/containerd/certs.d"
                  # release 1.x
                  version = 2
                  [plugins."io.containerd.grpc.v1.cri".registry]
                    config_path = "/etc/containerd/certs.d"
                """)
            notes.append(
                "containerd rejects config_path together with registry.mirrors or registry.configs.*.tls: move those into"
                    + " hosts.toml files first")
        case .podman:
            if !isWritten {
                notes.append("for rootless podman, put the file in ~/.config/containers/registries.conf.d/")
            }
            guard nodes != [Self.relay] else { break }
            notes.append(
                "podman waits 30 s for each connection to a node that is powered off; reduce this to 7 s with"
                    + " sysctl -w net.ipv4.tcp_syn_retries=2")
        case .criO:
            notes.append("\(isWritten ? "now run" : "then"): systemctl reload crio")
        case .buildkit:
            notes.append(
                "then restart buildkitd; for a buildx builder: docker buildx create --buildkitd-config <file>"
            )
        case .k3s: notes.append("\(isWritten ? "now run" : "then"): systemctl restart k3s (or k3s-agent)")
        case .rke2:
            notes.append("\(isWritten ? "now run" : "then"): systemctl restart rke2-server (or rke2-agent)")
        case .microk8s: break
        case .k0s:
            notes.append(
                """
                once, create /etc/k0s/containerd.d/registry.toml; k0s then restarts containerd
                  version = 3
                  [plugins."io.containerd.cri.v1.images".registry]
                    config_path = "/etc/k0s/containerd.d/certs.d"
                k0s 1.35 and earlier need version = 2 and "io.containerd.grpc.v1.cri"; change both before
                you upgrade to 1.36, which does not start with them
                """)
        }
        return notes
    }

    /// Returns the paths at which the client looks for each node's CA certificate.
    func authorityPlaces(for client: ContainerClient) -> [(source: String, path: String)] {
        let folder: String
        switch client {
        case .docker: folder = "/etc/docker/certs.d"
        case .podman, .criO: folder = "/etc/containers/certs.d"
        case .containerd, .k0s, .microk8s:
            guard hostsImages, let hosts = hostsFolder(of: client) else { return [] }
            folder = hosts
        case .buildkit, .k3s, .rke2: return []
        }
        guard let caFile else { return [] }
        return (client == .docker ? directNodes : nodes).map { (caFile, "\(folder)/\($0.authority)/ca.crt") }
    }
}
