import Glibc
import Support
import Upstream

/// A reason why a client does not use the node in some sessions, whatever its test pull shows.
struct ClientGap: Codable, Equatable {
    let client: MachineClient
    /// Continues "not checked: ", and ends with the remedy.
    let text: String
    /// If set, the gap exists only if a test pull with this variable goes past the node.
    var trialVariable: String?
}

/// Finds the variables that take precedence over the clients' files. Messages never have a value, which may be a secret.
struct VariableOverrides: Codable {
    /// One value of a variable.
    struct Setting {
        let name: String
        /// Nil if a profile computes it.
        let value: String?
        /// A file, a service or the command.
        let origin: String
    }

    /// The variables that count in a service's environment. `XDG_CONFIG_HOME` is not among them, because many services
    /// that never run go set it.
    static let serviceNames = [
        "GOPROXY", "GONOPROXY", "GOPRIVATE", "GOENV", "GOFLAGS", "GO111MODULE",
        "CONTAINERS_REGISTRIES_CONF", "REGISTRIES_CONFIG_PATH", "CONTAINER_HOST", "DOCKER_HOST",
    ]

    /// The ports at which clients on loopback reach the node.
    private let ports: [Int]
    private let homes: [String]

    init(on machine: Machine) {
        ports = [machine.mirror.port] + [machine.facts.nodeAddress?.port].compactMap(\.self)
        homes = machine.accounts.map(\.home)
    }

    /// - Parameter settings: those that one session gets.
    func gaps(in settings: [Setting]) -> [ClientGap] {
        let hasOwnExceptions = settings.contains { $0.name == "GONOPROXY" }
        return settings.compactMap { setting in
            guard setting.name != "GOPRIVATE" || !hasOwnExceptions, let (client, effect) = effect(of: setting)
            else { return nil }
            let verb = setting.value == nil ? "computes" : "sets"
            let text = "\(client.rawValue), because \(setting.origin) \(verb) \(setting.name)\(effect)"
            let isTried = client == .podman && setting.name != "CONTAINER_HOST"
            return ClientGap(client: client, text: text, trialVariable: isTried ? setting.name : nil)
        }
    }

    private func effect(of setting: Setting) -> (MachineClient, String)? {
        let value = setting.value
        switch setting.name {
        case "GOPROXY" where value.map(startsWithNode) != true:
            let remedy = "remove it, and name any proxy of your own in the node's go.upstreams"
            return (.go, ", which overrides go's file and takes go past the node; \(remedy)")
        case "GONOPROXY" where value.map(Self.matchesAllModules) == true,
            "GOPRIVATE" where value.map(Self.matchesAllModules) == true:
            return (
                .go, " to all modules, which takes go past the node; list only your private modules there"
            )
        case "GOENV" where !isInHome(value, suffix: Machine.goSettingsPath),
            "XDG_CONFIG_HOME" where value != nil && !isInHome(value, suffix: "/.config"):
            let remedy = "remove it, or run `go env -w` there with the values in ~\(Machine.goSettingsPath)"
            return (.go, ", so go does not read the file that names the node; \(remedy)")
        case "GOFLAGS" where value?.split(separator: " ").contains { $0.hasSuffix("-mod=vendor") } == true:
            return (.go, " with -mod=vendor, so builds get no module from the node; remove that flag")
        case "GO111MODULE" where value == "off":
            return (.go, " to off, so go uses no module proxy; remove it")
        case "CONTAINERS_REGISTRIES_CONF", "REGISTRIES_CONFIG_PATH":
            return (
                .podman,
                ", with which it ignores the node; move that file to /etc/containers/registries.conf.d"
            )
        case "CONTAINER_HOST" where value.map(Self.isRemote) == true,
            "DOCKER_HOST" where value.map(Self.isRemote) == true:
            let remedy = "remove it, or configure that machine too"
            return (
                setting.name == "DOCKER_HOST" ? .docker : .podman, ", so another machine pulls; \(remedy)"
            )
        default: return nil
        }
    }

    private func startsWithNode(_ proxies: String) -> Bool {
        let first = TextDecoding.trimmed(proxies.prefix { $0 != "," && $0 != "|" })
        guard let origin = try? UpstreamURL(parsing: first).origin else { return false }
        return origin.isLoopback && ports.contains(origin.port)
    }

    private func isInHome(_ path: String?, suffix: String) -> Bool {
        let plain = path.map { $0.hasSuffix("/") ? String($0.dropLast()) : $0 }
        return (["~"] + homes).contains { $0 + suffix == plain }
    }

    private static func matchesAllModules(_ patterns: String) -> Bool {
        patterns.split(separator: ",").map(TextDecoding.trimmed).contains { pattern in
            fnmatch(pattern, "github.com", 0) == 0 && fnmatch(pattern, "golang.org", 0) == 0
                || pattern == "*/*"
        }
    }

    private static func isRemote(_ address: String) -> Bool {
        guard let rest = address.removing(prefix: "tcp://") else { return address.hasPrefix("ssh://") }
        return (try? UpstreamURL(parsing: "http://\(rest)").origin.isLoopback) != true
    }
}
