import FoundationEssentials
import NodeConfig
import Support

/// The variables that choose a client's route, as root has set them for shells and daemons. Values may contain passwords.
/// All methods block.
struct ClientEnvironments {
    /// The two spellings of each proxy variable.
    private static let proxyGroups = ["HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY"].map { [$0, $0.lowercased()] }
    private static let proxyNames = proxyGroups.flatMap(\.self)
    private static let groups = proxyGroups + [["SSL_CERT_FILE"], ["SSL_CERT_DIR"], ["GOPROXY"]]

    /// Those of the system's profiles.
    let profiles: [String: String]
    /// Those that only the shell of `configure` has had. `update` has no shell, so the records keep them.
    private(set) var caller: [String: String]
    private let machine: Machine

    init(on machine: Machine) {
        self.machine = machine
        profiles = ShellProfiles(on: machine, readsOnlyRootsFiles: true).variables
        caller = machine.records.route?.callerVariables ?? [:]
        guard machine.task == .configure, machine.root.isLive else { return }
        // sudo drops these variables, so a later run without them changes nothing. An empty value removes one.
        let environment = ProcessInfo.processInfo.environment
        for names in Self.groups where names.contains(where: { environment[$0] != nil }) {
            let isFromProfiles = names.allSatisfy {
                environment[$0] == nil || environment[$0] == profiles[$0]
            }
            for name in names { caller[name] = isFromProfiles ? nil : environment[name]?.nilIfEmpty }
        }
    }

    func variables(of client: MachineClient) -> [String: String] {
        switch client {
        case .docker:
            let own = variables(ofService: "docker.service")
            let docker = DockerEnvironment(variables: own, settings: machine.docker?.settings)
            let proxies = [
                "HTTPS_PROXY": machine.docker?.value(of: "--https-proxy") ?? docker.httpsProxy,
                "HTTP_PROXY": docker.httpProxy, "NO_PROXY": docker.noProxy,
            ]
            return own.filter { !Self.proxyNames.contains($0.key) }.merging(proxies) { $1 }
        // ctr and nerdctl pull for themselves. Beside docker, they are rarely used.
        case .containerd:
            return variables(ofServices: ["containerd"], otherwise: machine.docker == nil ? shell : [:])
        case .podman: return variables(ofServices: ["crio"], otherwise: shell)
        case .buildkit: return variables(ofServices: ["buildkit", "buildkitd"])
        case .k3s: return variables(ofServices: ["k3s", "k3s-agent"])
        case .rke2: return variables(ofServices: ["rke2-server", "rke2-agent"])
        case .go: return shell
        }
    }

    /// Whether a client's variables have a proxy only from the shell of `configure`.
    func isTransient(_ variables: [String: String]) -> Bool {
        variables == shell && Self.hasProxy(caller) && !Self.hasProxy(profiles)
    }

    /// Returns the profiles and CA files that would be part of the route if only root could change them.
    func ignoredFiles(of clients: [[String: String]]) -> [String] {
        let names = Self.groups.joined()
        var paths = ShellProfiles(on: machine).exports.filter { names.contains($0.name) }.map(\.path)
            .filter(machine.isOpenToUsers)
        for variables in clients {
            let files = try? machine.authorityFiles(
                file: variables["SSL_CERT_FILE"], directories: variables["SSL_CERT_DIR"])
            paths += files?.ignored ?? []
        }
        return Set(paths).sorted()
    }

    /// Whether the node's service has an HTTPS proxy in its environment.
    var hasNodeProxy: Bool { Self.hasProxy(variables(ofService: "edgenode.service")) }

    private var shell: [String: String] {
        let replaced = Self.groups.filter { $0.contains { caller[$0] != nil } }.joined()
        return profiles.filter { !replaced.contains($0.key) }.merging(caller) { $1 }
    }

    private static func hasProxy(_ variables: [String: String]) -> Bool {
        ["HTTPS_PROXY", "https_proxy"].contains { variables[$0]?.isEmpty == false }
    }

    private func variables(ofServices names: [String], otherwise fallback: [String: String] = [:]) -> [String:
        String]
    {
        names.lazy.map { variables(ofService: $0 + ".service") }.first(where: Self.hasProxy) ?? fallback
    }

    /// Without a running systemd, only the administrator's drop-in files count.
    private func variables(ofService unit: String) -> [String: String] {
        let ignored = DockerProxySetup.environmentFile
        if machine.hasSystemd,
            let found = try? ServiceEnvironment.read(of: unit, on: machine, ignoring: ignored)
        {
            return found
        }
        var variables: [String: String] = [:]
        for path in (try? machine.files(in: "/etc/systemd/system/\(unit).d", suffix: ".conf")) ?? [] {
            for line in MarkedText.lines(of: (try? machine.read(path)) ?? []) {
                guard let words = TextDecoding.trimmed(line).removing(prefix: "Environment=") else {
                    continue
                }
                variables.merge(ServiceEnvironment.parse(words: words.replacing("%%", with: "%").description))
                { $1 }
            }
        }
        return variables
    }
}
