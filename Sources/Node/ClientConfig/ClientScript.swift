import Support

/// Client settings as a POSIX shell script, for machines without edgenode and for `--into`.
///
/// The script is idempotent. It replaces and removes its own files, merges into another file if the format permits, and
/// otherwise replaces that file only after confirmation. If a new file would disable settings in other files,
/// they are copied into it; if that is not possible, the script explains why and exits with status 73. Its
/// arguments are an optional `--json`, and the root directory for all files, `/` by default.
package struct ClientScript: Sendable, Equatable {
    package let text: String

    /// Every setup script contains them.
    private static let uninstallCommands = ScriptFiles.text(of: ["uninstall.sh"])

    /// The commands that set up one client.
    private struct Part {
        var lines: String

        init(_ client: ContainerClient, _ settings: MirrorSettings) throws(CommandFailure) {
            let site = settings.siteCommands(for: client)
            var lines = site.before
            lines += try settings.files(for: client).map { settings.command(installing: $0, for: client) }
            lines += settings.ownHosts(for: client).map { "put \($0.arguments)" }
            lines += settings.authorityPlaces(for: client).map {
                "authority \(ShellText.argument($0.source)) \(ShellText.argument($0.path))"
            }
            lines += site.after
            lines.append("configured=\"$configured \(client.rawValue)\"")
            lines.append(
                "finish \(settings.recordName(of: client))\(settings.hasAllRegistries ? " prune" : "")")
            lines += settings.notes(for: client, isWritten: true).map {
                ShellText.print("note: \($0)") + " >&2"
            }
            if let check = settings.check(for: client) { lines = ["if \(check); then"] + lines + ["fi"] }
            self.lines = lines.joined(separator: "\n") + "\n"
        }
    }

    /// Creates the script for one client.
    package init(_ client: ContainerClient, _ settings: MirrorSettings) throws(CommandFailure) {
        let lines = try settings.withRelay { settings throws(CommandFailure) in
            try Part(client, settings).lines
        }
        self.init(client, settings, files: [client.scriptFile], lines)
    }

    /// Creates a script that sets up every client installed on the machine where it runs.
    /// - Parameters:
    ///   - go: the settings that the script stores for all users at an enrolled site.
    ///   - goCommand: the command that the script tells go users to run elsewhere.
    package init(everyClientOf settings: MirrorSettings, go: ClientSettings, goCommand: String) {
        var lines = settings.withRelay { version in
            Self.everyClient(
                of: version, go: version.nodes == settings.nodes ? go : go.using(MirrorSettings.relay))
        }
        let names = ContainerClient.allCases.map(\.rawValue).joined(separator: ", ")
        lines +=
            "finish_detection \(ShellText.quoted(settings.site == nil ? TerminalText.lines(goCommand) : "")) \(ShellText.quoted(names))\n"
        let files = ContainerClient.allCases.map(\.scriptFile) + ["detect.sh"]
        self.init(nil, settings, files: files, lines)
    }

    private static func everyClient(of settings: MirrorSettings, go: ClientSettings) -> String {
        var lines = ""
        for client in ContainerClient.allCases {
            lines += "\nif detect \(client.rawValue)\(settings.site == nil ? "" : " site"); then\n"
            do throws(CommandFailure) {
                lines += try Part(client, settings).lines
            } catch {
                lines += "\(ShellText.print(error.message)) >&2\nstatus=73\n"
            }
            lines += "fi\n"
        }
        if settings.site != nil { lines += Self.configuringAllUsers(go, fallsBack: settings.fallsBack) }
        return lines
    }

    /// - Parameter client: nil for every client.
    private init(_ client: ContainerClient?, _ settings: MirrorSettings, files: [String], _ lines: String) {
        let subject = client?.rawValue ?? "every client on this machine"
        let files = files + ["preflight.sh", "check.sh", "setup.sh", "result.sh"]
        let nodes = settings.nodes.map(\.description)
        let functions = ScriptFiles.text(
            of: files + settings.siteScriptFiles + (settings.authority == nil ? [] : ["system-ca.sh"]))
        let steps = [
            functions,
            Self.function("print_uninstaller", printing: ClientScript(uninstalling: nodes).text) + "\n",
            settings.preflight(for: client), settings.installingAuthority(around: lines),
            client == nil || client == .docker ? "name_other_dockers\n" : "", "finish_setup\n",
            settings.finalCheck,
        ]
        let purpose =
            "Settings for \(subject): images are pulled from \(nodes.joined(separator: ", ")) first."
        self.init(
            [purpose] + settings.summary, nodes: nodes, replaces: settings.replacesFiles, steps.joined())
    }

    /// Returns a shell function that prints a program.
    /// - Parameter text: contains nothing from a request but parsed URLs, so no line of it can end the here-document.
    static func function(_ name: String, printing text: String) -> String {
        "\(name)() {\ncat <<'END_OF_PROGRAM'\n\(text)END_OF_PROGRAM\n}"
    }

    private init(_ comments: [String], nodes: [String], replaces: Bool, _ lines: String) {
        // The braces make the shell read the whole script before it runs any of it.
        text = """
            \(comments.map(ShellText.comment).joined()){
            replace=\(replaces ? "yes" : "''") nodes=\(ShellText.quoted(nodes.joined(separator: " ")))
            \(lines)
            exit $status
            }

            """
    }

    /// Creates a script that undoes the changes of all earlier scripts.
    package init(uninstalling nodes: [String]) {
        self.init(
            ["Removes the client settings of edgenode."], nodes: nodes, replaces: false,
            Self.uninstallCommands)
    }

    /// Creates a script that prints an error and fails. A shell would run a plain error message as a command.
    package init(refusal: String) {
        text = "\(ShellText.print("edgenode: " + refusal)) >&2; false\n"
    }
}

extension ClientFile {
    var arguments: String {
        "\(ShellText.argument(path)) \(ShellText.quoted(String(decoding: text.utf8.dropLast(), as: UTF8.self)))"
    }
}

extension MirrorSettings {
    /// What the script installs besides the clients' files, for those who read it before they run it.
    fileprivate var summary: [String] {
        var lines: [String] = []
        if authority != nil { lines.append("It adds the node's CA to the system's CAs.") }
        if registryAuthority != nil, hasAllRegistries, !writesOnlySettings {
            lines.append(
                "Unless docker mirrors all registries, it gives dockerd an HTTPS proxy and restarts it.")
        }
        if offersRelay {
            lines.append(
                "With systemd, it installs a relay on 127.0.0.1:4898 and :4899, and a refresh that runs as root"
            )
            lines.append(
                "every minute and keeps entries in /etc/hosts. To leave these out, add ?settings-only=yes.")
        }
        return lines + ["To undo it, run: sudo sh /var/lib/edgenode-client/uninstall.sh"]
    }

    /// Adds the commands that install the node's built-in CA, to which the clients' files refer,
    /// and that remove its earlier CAs. A machine has one record for the CA of its site, and one for each other URL.
    fileprivate func installingAuthority(around lines: String) -> String {
        guard let authority else { return lines }
        let ofURL = "system-" + "\(Digest(of: (nodes.first?.description ?? "").utf8))".suffix(12)
        let (install, record) = site == nil ? ("install_ca", ofURL) : ("install_site_ca", "system-site")
        let marks = ShellText.quoted(authority.keyMarks.joined(separator: " "))
        return "\(install) \(authority.arguments) \(ofURL) \(marks)\n\(lines)remove_earlier_cas \(record)\n"
    }

    /// The name under which the script records a client's files. Settings for another directory are independent.
    fileprivate func recordName(of client: ContainerClient) -> String {
        client.rawValue
            + (hostsFolder == Self.standardHostsFolder
                ? "" : "-" + "\(Digest(of: hostsFolder.utf8))".suffix(12))
    }

    /// Returns the shell function call that installs a file.
    func command(installing file: ClientFile, for client: ContainerClient) -> String {
        let arguments = file.arguments
        return switch client {
        case .docker: "\(file == dockerDaemon ? "merge_json" : "put_docker_hosts") \(arguments)"
        // nerdctl, and Kubernetes with containerd 2, fall back to docker's directory.
        case .containerd:
            "put_hosts \(arguments)\(hostsFolder == Self.standardHostsFolder ? " /etc/docker/certs.d" : "")"
        case .podman, .criO: "put_registries \(arguments)"
        case .buildkit: "put \(arguments)"
        case .k0s, .microk8s: "put_hosts \(arguments)"
        case .k3s, .rke2: "merge_yaml \(arguments)"
        }
    }

    /// Returns the command that must succeed before any of a client's files is changed.
    func check(for client: ContainerClient) -> String? {
        switch client {
        case .docker: "check_docker"
        case .k3s, .rke2:
            (["check_k3s", client.rawValue] + registries.map { ShellText.argument($0.name.text) }).joined(
                separator: " ")
        case .containerd, .podman, .criO, .buildkit, .k0s, .microk8s: nil
        }
    }
}

extension ContainerClient {
    /// The file with the shell functions that set up the client.
    var scriptFile: String {
        switch self {
        case .docker: "docker.sh"
        case .containerd, .k0s, .microk8s: "hosts.sh"
        case .podman, .criO: "containers.sh"
        case .buildkit: "files.sh"
        case .k3s, .rke2: "k3s.sh"
        }
    }
}
