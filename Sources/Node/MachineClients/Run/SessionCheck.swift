import FoundationEssentials
import Support

/// Looks at the environments in which the clients really run: login shells, services and the caller's. Blocks.
struct SessionCheck {
    /// Parses the profiles of one user, in that user's process.
    struct UserProfiles: UserJob {
        struct Reply: Codable {
            let gaps: [ClientGap]
            let unreadable: SettingsError?
        }

        static let name = "profiles"

        let overrides: VariableOverrides

        func perform(in root: MachineRoot, as account: Account) -> Reply {
            let machine = Machine(root, task: .update, records: SetupRecords(), facts: SetupFacts())
            let profiles = ShellProfiles(on: machine, home: account.home)
            let path = account.home + Machine.goSettingsPath
            let file = VariableFile((try? root.read(path)) ?? [])
            let own = ["GONOPROXY", "GOPRIVATE", "GOFLAGS", "GO111MODULE"].compactMap { name in
                file[name].map { VariableOverrides.Setting(name: name, value: $0, origin: path) }
            }
            let settings = SessionCheck.settings(in: profiles) + own.filter { $0.value != "" }
            return Reply(gaps: overrides.gaps(in: settings), unreadable: profiles.unreadable)
        }
    }

    private static let userLimit = 8
    private static let proxyNames = ["http_proxy", "https_proxy", "no_proxy"].flatMap {
        [$0, $0.uppercased()]
    }

    private(set) var gaps: [ClientGap] = []
    private(set) var unchecked: [String] = []
    /// The proxy variables of the system's profiles and of the caller, which the test pulls get.
    let proxyVariables: [String: String]

    init(on machine: Machine, processes: [ProcessListing.Process]) {
        let overrides = VariableOverrides(on: machine)
        let system = ShellProfiles(on: machine)
        let caller = ProcessInfo.processInfo.environment
        let roots = ShellProfiles(on: machine, readsOnlyRootsFiles: true)
        proxyVariables = roots.variables.merging(caller) { $1 }.filter { Self.proxyNames.contains($0.key) }
        let shared = Self.settings(in: system)
        add(overrides.gaps(in: shared), on: machine)

        let jobs = machine.accounts.map { (account: $0, job: UserProfiles(overrides: overrides)) }
        for ((account, _), result) in zip(jobs, machine.users.run(jobs)) {
            var failure: SettingsError?
            switch result {
            case .success(let reply):
                add(reply.gaps.prefix(Self.userLimit), on: machine)
                failure = reply.unreadable?.printable
            case .failure(let error): failure = error
            }
            if let failure {
                unchecked.append("the profiles of the user \(account.name), because \(failure)")
            }
        }

        let daemons = processes.filter { $0.unit != nil || !DockerBuilder.commandPrograms.contains($0.name) }
        let services = daemons.map { ($0.unit ?? "the running \($0.name)", $0.variables) }
        for (origin, variables) in [("this command's environment", caller)] + services {
            // A value that comes from a profile has been reported with its file.
            let settings = variables.sorted { $0.key < $1.key }.filter { name, value in
                !value.isEmpty && !shared.contains { $0.name == name && $0.value == value }
            }
            let own = settings.map {
                VariableOverrides.Setting(name: $0.key, value: $0.value, origin: origin)
            }
            add(overrides.gaps(in: own), on: machine)
        }
    }

    private static func settings(in profiles: ShellProfiles) -> [VariableOverrides.Setting] {
        profiles.exports.map { .init(name: $0.name, value: $0.value, origin: $0.path) }
    }

    private mutating func add(_ found: some Sequence<ClientGap>, on machine: Machine) {
        for gap in found where machine.clients.contains(gap.client) {
            let safe = ClientGap(
                client: gap.client, text: SettingsError.printable(gap.text),
                trialVariable: gap.trialVariable.flatMap {
                    $0.contains("REGISTRIES") && VariableOverrides.serviceNames.contains($0) ? $0 : nil
                })
            if !gaps.contains(safe) { gaps.append(safe) }
        }
    }
}
