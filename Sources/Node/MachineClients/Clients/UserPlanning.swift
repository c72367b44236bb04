/// Plans one client's settings in a user's home, and compares them with the files.
struct UserPlanning: UserJob {
    enum Goal: Codable {
        /// - Parameter skeleton: the record of the file that new users get a copy of.
        case go(GoSetup.Defaults?, skeleton: SetupRecords.File?)
        case podman(system: PodmanSetup.View?)
        /// Only looks for rootless docker.
        case docker

        var client: MachineClient {
            switch self {
            case .go: .go
            case .podman: .podman
            case .docker: .docker
            }
        }
    }

    struct Reply: Codable {
        var files: [FileComparison] = []
        var errors: [SettingsError] = []
        var notes: [String] = []
        /// Set if go uses the node.
        var publicProxy: String?
        var logins: [String] = []
        var podmanCheck: PodmanSetup.CheckTarget?
        var hasRootlessDocker = false
    }

    static let name = "plan"

    /// Without the system's settings for the client, the user's files are restored.
    let goal: Goal
    /// The records of this user and client.
    let records: [String: SetupRecords.File]
    let facts: SetupFacts
    let routes: RouteDecision
    let mirrorPort: Int
    let isDryRun: Bool

    func perform(in root: MachineRoot, as account: Account) -> Reply {
        let machine = Machine(root, task: .update, records: SetupRecords(), facts: facts)
        machine.records.files = records
        machine.mirror = .init(scheme: .http, host: Machine.socketMirror.host, port: mirrorPort)
        machine.isDryRun = isDryRun
        machine.routes = routes
        var plan = ClientPlan()
        var reply = Reply()
        do throws(SettingsError) {
            switch goal {
            case .go(let defaults, let skeleton):
                if let skeleton { adoptCopy(of: skeleton, in: account.home, on: machine) }
                guard let defaults else { break }
                reply.publicProxy = try GoSetup(machine: machine).add(account, defaults: defaults, to: &plan)
            case .podman(let system):
                guard let system else { break }
                let podman = PodmanSetup(machine: machine)
                reply.logins = podman.logins(of: account)
                reply.podmanCheck = try podman.add(account, system: system, logins: reply.logins, to: &plan)
            case .docker:
                reply.hasRootlessDocker = root.exists(account.home + UnsupportedClients.rootlessDockerUnit)
            }
        } catch {
            reply.errors.append(error)
        }
        let compared = FileComparison.all(of: plan, recorded: machine.records.files, on: machine)
        reply.files = compared.files
        reply.errors += compared.failures.map(\.error)
        reply.notes = plan.notes
        return reply
    }

    /// A user who was created after the last run has a copy of the file in /etc/skel, but no record.
    private func adoptCopy(of skeleton: SetupRecords.File, in home: String, on machine: Machine) {
        let path = home + Machine.goSettingsPath
        guard records[path] == nil, let bytes = try? machine.root.read(path) else { return }
        let hasOurProxy = skeleton.edits.contains { edit in
            guard case .variable("GOPROXY", let value, _) = edit else { return false }
            return VariableFile(bytes)["GOPROXY"] == value
        }
        if hasOurProxy { machine.records.files[path] = skeleton }
    }
}
