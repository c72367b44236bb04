import ClientConfig
import FoundationEssentials
import Glibc
import Support

/// One pull of the node's built-in image or module through a real client, with that client's own settings. Blocks.
struct CheckPull {
    /// The client cannot be tried, which says nothing about its settings.
    struct Unavailable: Error {
        let reason: String
    }

    private static let timeout = Duration.seconds(30)
    private static let namespace = "edgenode-check"

    let check: ClientPlan.Check
    let machine: Machine
    /// What the client gets in addition to a minimal environment.
    let variables: [String: String]
    /// A new tag, by which the node recognizes the pull.
    let tag = "t" + String(UInt64.random(in: 0 ... .max), radix: 16)

    private var image: String { "\(check.registry?.text ?? "")/\(BuiltInImage.repository):\(tag)" }

    /// The program in messages.
    var name: String {
        switch check.tool {
        case .docker: "docker"
        case .ctr: "ctr"
        case .cri: "containerd's CRI plugin"
        case .containers: ["podman", "skopeo", "buildah"].first { machine.program($0) != nil } ?? "CRI-O"
        case .go: "go"
        }
    }

    /// Pulls the image and removes it.
    /// - Throws: `Unavailable`, or the client's error.
    func perform() throws {
        switch check.tool {
        case .docker: try pullWithDocker()
        case .ctr: try pullWithCtr()
        case .cri: try pullWithCRI()
        case .containers: try withScratchDirectory(pullWithContainersTool)
        case .go: try withScratchDirectory(pullWithGo)
        }
    }

    private func require(_ program: String) throws(Unavailable) {
        guard machine.program(program) != nil else {
            throw Unavailable(reason: "\(program) is not installed")
        }
    }

    /// Root's settings are checked, whoever has called sudo.
    private var environment: [String: String] {
        let account = machine.accounts.first { $0.user == 0 }
        return variables.merging(["PATH": machine.searchPath, "HOME": account?.home ?? "/root"]) { $1 }
    }

    private func withScratchDirectory(_ body: (String) throws -> Void) throws {
        var template = Array("/run/edgenode-check.XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw Unavailable(reason: "no directory can be created in /run: \(ErrorMessage.system(errno))")
        }
        let directory = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        try body(directory)
    }

    private func pullWithDocker() throws {
        guard machine.docker?.info != nil else {
            throw Unavailable(reason: "it is not running, or does not answer")
        }
        let docker = ["docker", DockerDaemon.hostOption]
        defer { _ = try? machine.run(docker + ["rmi", image], environment: environment) }
        try machine.run(docker + ["pull", image], environment: environment, within: Self.timeout)
    }

    private func requireContainerd() throws(Unavailable) {
        try require("ctr")
        guard machine.root.exists(MachineClient.containerdSocket),
            (try? machine.run(["ctr", "version"], environment: environment)) != nil
        else {
            throw Unavailable(reason: "containerd is not running")
        }
    }

    /// A fetch needs no snapshotter.
    private func pullWithCtr() throws {
        try requireContainerd()
        let ctr = ["ctr", "--namespace", Self.namespace]
        defer {
            _ = try? machine.run(ctr + ["images", "rm", "--sync", image], environment: environment)
            _ = try? machine.run(["ctr", "namespaces", "rm", Self.namespace], environment: environment)
        }
        try machine.run(
            ctr + ["content", "fetch", "--hosts-dir", MachineClient.containerdHosts, image],
            environment: environment,
            within: Self.timeout)
    }

    private func pullWithCRI() throws {
        try requireContainerd()
        try require("curl")
        // For a moment after a restart, the plugin answers with gRPC's status UNKNOWN or UNAVAILABLE.
        for _ in 1...20 {
            let status = (try? callCRI("ImageStatus"))?["grpc-status"]
            guard status == "2" || status == "14" else { break }
            usleep(500_000)
        }
        guard let reply = try? callCRI("PullImage") else {
            throw Unavailable(reason: "curl gets no answer from it")
        }
        switch reply["grpc-status"] {
        case "0": _ = try? callCRI("RemoveImage")
        case "12", nil: throw Unavailable(reason: "the plugin is not running")
        default:
            throw CommandFailure(.incomplete, TerminalText.line(reply["grpc-message"] ?? "it gave no reason"))
        }
    }

    /// Calls CRI's image service as the kubelet does, and returns the response's headers and trailers.
    private func callCRI(_ method: String) throws -> [String: String] {
        // The message is {1: {1: image}}. Protocol Buffers allows a length of two bytes for any value.
        func field(_ bytes: [UInt8]) -> [UInt8] {
            [0x0a, UInt8(bytes.count % 128 + 128), UInt8(bytes.count / 128)] + bytes
        }
        let message = field(field(Array(image.utf8)))
        let frame = [0, 0, 0, UInt8(message.count / 256), UInt8(message.count % 256)] + message
        let output = try machine.run(
            [
                "curl", "-q", "--noproxy", "*", "-sS", "-D", "-", "-o", "/dev/null",
                "--http2-prior-knowledge", "--unix-socket",
                MachineClient.containerdSocket, "-H", "Content-Type: application/grpc", "-H", "TE: trailers",
                "--data-binary",
                "@-", "http://localhost/runtime.v1.ImageService/\(method)",
            ], input: frame, environment: environment, within: Self.timeout)
        let fields = MarkedText.lines(of: output.utf8).map {
            $0.split(separator: ":", maxSplits: 1).map(TextDecoding.trimmed)
        }
        return Dictionary(fields.filter { $0.count == 2 }.map { ($0[0], $0[1]) }) { _, last in last }
    }

    private func pullWithContainersTool(in scratch: String) throws {
        guard name != "CRI-O" else {
            throw Unavailable(reason: "neither podman, skopeo nor buildah is installed")
        }
        guard name != "skopeo" else {
            try machine.run(
                [name, "copy", "docker://\(image)", "dir:\(scratch)/image"], environment: environment,
                within: Self.timeout)
            return
        }
        var tool = [
            name, "--root", scratch + "/root", "--runroot", scratch + "/run", "--storage-driver", "vfs",
        ]
        // podman 4 and later would leave lock files in /etc.
        let networkOption = "--network-config-dir"
        if (try? machine.run([name, "--help"], environment: environment))?.contains(networkOption) == true {
            tool += [networkOption, scratch + "/networks"]
        }
        do { try machine.run(tool + ["images"], environment: environment, within: Self.timeout) } catch {
            throw Unavailable(reason: "it does not start (\(error))")
        }
        try machine.run(tool + ["pull", image], environment: environment, within: Self.timeout)
    }

    private func pullWithGo(in scratch: String) throws {
        try require("go")
        // With a HOME, go would leave telemetry files there.
        let own = [
            "PATH": machine.searchPath, "GOENV": (environment["HOME"] ?? "") + Machine.goSettingsPath,
            "GOPATH": scratch,
            "GO111MODULE": "on", "GOTOOLCHAIN": "local", "GOFLAGS": "-modcacherw", "GOWORK": "off",
            "GOCACHE": scratch + "/cache", "GOMODCACHE": scratch + "/modules",
            "GONOSUMDB": "edgenode.invalid",
            "GONOPROXY": "none",
        ]
        // A go.mod above the caller's directory would take part in the query.
        try machine.run(
            [
                "env", "--chdir=/", machine.program("go") ?? "go", "list", "-m",
                "edgenode.invalid/check@v0.0.0-\(tag)",
            ],
            environment: variables.merging(own) { $1 }, within: Self.timeout)
    }
}
