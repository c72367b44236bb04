import ArgumentParser
import ClientConfig
import FoundationEssentials
import Glibc
import Support

/// A command that prints a container client's files.
protocol ContainerClientCommand: AsyncParsableCommand {
    static var client: ContainerClient { get }
    var choice: ContainerClientOptions { get }
    /// The directory in which the client looks for hosts.toml files, or nil for the default.
    var hostsDir: String? { get }
}

extension ContainerClientCommand {
    var hostsDir: String? { nil }

    func run() async throws {
        let (metadata, urls) = try await choice.nodes.metadata(
            for: choice.into == nil ? .printing : .script, caFile: choice.ca)
        var settings = try MirrorSettings(
            metadata, nodes: urls, registries: choice.registry, caFile: choice.ca)
        if let hostsDir { try settings.look(in: hostsDir) }
        settings.replacesFiles = choice.replace
        settings.fallsBack = !choice.noFallback
        settings.scansNetwork = !choice.noScan
        settings.writesOnlySettings = choice.settingsOnly
        settings.followsSite = choice.into != nil && choice.nodes.url.isEmpty
        if let root = choice.into {
            try ClientScript(Self.client, settings).run(below: root, json: choice.json)
        }
        let files = try settings.files(for: Self.client) + settings.ownHosts(for: Self.client)
        // Print daemon.json alone, so that the output can be redirected to that file.
        let shown = Self.client == .docker ? Array(files.prefix(1)) : files
        // JSON has no comments, so its path goes to standard error.
        for file in shown where !file.text.hasPrefix("#") { Terminal.printError("file: \(file.path)") }
        Terminal.show(String(shown.map(\.text).joined(separator: "\n").dropLast()))
        if shown.count < files.count {
            Terminal.printError("note: docker 29 and later reads additional files; use --into to write them")
        }
        for note in settings.notes(for: Self.client) { Terminal.printError("note: \(note)") }
    }
}

extension ClientScript {
    /// Replaces this process with a shell that runs the script, which writes the files below `root`.
    /// - Throws: `CommandFailure` if there is no shell or no space for the script.
    fileprivate func run(below root: String, json: Bool) throws(CommandFailure) -> Never {
        var path = Array("\(FileManager.default.temporaryDirectory.path)/edgenode.XXXXXX".utf8CString)
        let file = mkstemp(&path)
        guard file >= 0 else { throw Self.failure }
        unlink(path)
        let bytes = Array(text.utf8)
        guard write(file, bytes, bytes.count) == bytes.count, lseek(file, 0, SEEK_SET) == 0,
            dup2(file, 0) == 0
        else { throw Self.failure }
        // Flush pending output, and unblock signals so that the shell, unlike this thread, can be
        // interrupted.
        fflush(nil)
        var none = sigset_t()
        sigemptyset(&none)
        pthread_sigmask(SIG_SETMASK, &none, nil)
        signal(SIGPIPE, SIG_DFL)
        let words = (["sh", "-s", "--"] + (json ? ["--json", root] : [root])).map { (word: String) in
            strdup(word)
        }
        execv("/bin/sh", words + [nil])
        throw Self.failure
    }

    private static var failure: CommandFailure {
        CommandFailure(
            .cannotCreate,
            "cannot start the shell that writes the files: \(String(cString: strerror(errno)))")
    }
}

struct ContainerClientOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "A registry to pull through the node. May be repeated. Defaults to all of the node's registries.",
            valueName: "name"))
    var registry: [String] = []
    @Option(
        help: ArgumentHelp(
            "The CA of the node's certificate, as a PEM file on the client's machine.", valueName: "file")
    )
    var ca: String?
    @Option(
        help: ArgumentHelp(
            "Write the files under this directory (/ for this machine) instead of printing them. An existing "
                + "daemon.json or registries.yaml is merged; other files are replaced after confirmation.",
            valueName: "directory"), completion: .directory)
    var into: String?
    @Flag(help: "With --into, replace existing files without asking. Backups are kept.") var replace =
        false
    @Flag(help: "Do not let the client ask the registry itself if the nodes deny an image or are down.")
    var noFallback = false
    @Flag(help: "With --into at an enrolled site, do not let the refresh scan the network for a node.")
    var noScan = false
    @Flag(help: "With --into at an enrolled site, install no relay, no refresh and no proxy for dockerd.")
    var settingsOnly = false
    @Flag(help: "With --into, print as JSON whether anything was changed.") var json = false
    @OptionGroup var nodes: ClientNodeOptions

    func validate() throws {
        if json, into == nil { throw ValidationError("--json needs --into") }
    }
}

extension ClientConfigCommand {
    struct Docker: ContainerClientCommand {
        static let client = ContainerClient.docker
        static let configuration = CommandConfiguration(
            commandName: "docker", abstract: "Show the docker daemon's daemon.json.",
            discussion: """
                EXAMPLE
                  sudo edgenode client-config docker --url http://edge.example:4890 --into /
                """)
        @OptionGroup var choice: ContainerClientOptions
    }

    struct Containerd: ContainerClientCommand {
        static let client = ContainerClient.containerd
        static let configuration = CommandConfiguration(
            commandName: "containerd", abstract: "Show containerd's hosts.toml for each registry.",
            discussion: """
                EXAMPLE
                  sudo edgenode client-config containerd --registry docker.io --registry quay.io --into /
                """)
        @Option(
            help: ArgumentHelp(
                "The directory in which containerd looks for hosts.toml files. K3s, RKE2 and MicroK8s each use their own.",
                valueName: "directory"))
        var hostsDir: String?
        @OptionGroup var choice: ContainerClientOptions
    }

    struct Podman: ContainerClientCommand {
        static let client = ContainerClient.podman
        static let configuration = CommandConfiguration(
            commandName: "podman", abstract: "Show a registries.conf for podman, buildah and skopeo.",
            discussion: """
                EXAMPLE
                  sudo edgenode client-config podman --into /
                """)
        @OptionGroup var choice: ContainerClientOptions
    }

    struct BuildKit: ContainerClientCommand {
        static let client = ContainerClient.buildkit
        static let configuration = CommandConfiguration(
            commandName: "buildkit", abstract: "Show BuildKit's buildkitd.toml.",
            discussion: """
                EXAMPLE
                  edgenode client-config buildkit --url http://edge.example:4890 > buildkitd.toml
                  docker buildx create --use --buildkitd-config buildkitd.toml
                """)
        @OptionGroup var choice: ContainerClientOptions
    }

    struct CRIO: ContainerClientCommand {
        static let client = ContainerClient.criO
        static let configuration = CommandConfiguration(
            commandName: "cri-o", abstract: "Show the registries.conf that CRI-O reads.",
            discussion: """
                EXAMPLE
                  sudo edgenode client-config cri-o --into / && sudo systemctl reload crio
                """)
        @OptionGroup var choice: ContainerClientOptions
    }

    struct K3s: ContainerClientCommand {
        static let client = ContainerClient.k3s
        static let configuration = CommandConfiguration(
            commandName: "k3s", abstract: "Show k3s's registries.yaml.",
            discussion: """
                EXAMPLE
                  sudo edgenode client-config k3s --into / && sudo systemctl restart k3s
                """)
        @OptionGroup var choice: ContainerClientOptions
    }

    struct RKE2: ContainerClientCommand {
        static let client = ContainerClient.rke2
        static let configuration = CommandConfiguration(
            commandName: "rke2", abstract: "Show RKE2's registries.yaml.")
        @OptionGroup var choice: ContainerClientOptions
    }

    struct K0s: ContainerClientCommand {
        static let client = ContainerClient.k0s
        static let configuration = CommandConfiguration(
            commandName: "k0s", abstract: "Show the hosts.toml files for k0s.")
        @OptionGroup var choice: ContainerClientOptions
    }

    struct MicroK8s: ContainerClientCommand {
        static let client = ContainerClient.microk8s
        static let configuration = CommandConfiguration(
            commandName: "microk8s", abstract: "Show the hosts.toml files for MicroK8s.")
        @OptionGroup var choice: ContainerClientOptions
    }

    struct Uninstall: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "uninstall", abstract: "Undo the changes of --into and of the node's setup scripts.")
        @Option(help: ArgumentHelp("The root directory of the files.", valueName: "directory")) var into = "/"
        @Flag(help: "Print as JSON whether anything was changed.") var json = false

        func run() throws { try ClientScript(uninstalling: []).run(below: into, json: json) }
    }
}
