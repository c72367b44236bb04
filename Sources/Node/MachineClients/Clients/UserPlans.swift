import FoundationEssentials
import Glibc
import Support

/// Collects the plans that the users' processes make. Root takes from a reply only what that user may decide: the content
/// of edgenode's files in the user's own home, and a few short texts and names.
struct UserPlans {
    private static let textLimit = 64

    /// The earlier public proxy of each user whose go uses the node. The texts are not validated.
    private(set) var publicProxies: [uid_t: String] = [:]
    /// The registries for which users have logins. The names are not validated.
    private(set) var logins: [String] = []
    private(set) var rootsPodmanCheck: PodmanSetup.CheckTarget?
    private(set) var rootlessDockerUser: Account?
    private var files: [FileComparison] = []
    private var failures: [FileChanges.Failure] = []
    private var notes: [String] = []

    init() {}

    /// Blocks.
    init(on machine: Machine) {
        let clients = machine.task == .restore ? [] : machine.clients
        let goDefaults = clients.contains(.go) ? GoSetup(machine: machine).defaults : nil
        let skeleton = machine.records.files[Machine.futureUsersHome + Machine.goSettingsPath]
        // The plan of the system's files reports an error.
        let podman = clients.contains(.podman) ? try? PodmanSetup(machine: machine).systemView() : nil
        let goals: [(goal: UserPlanning.Goal, isForAll: Bool)] = [
            (.go(goDefaults, skeleton: skeleton), goDefaults != nil || skeleton != nil),
            (.podman(system: podman), podman != nil), (.docker, machine.task != .restore),
        ]
        var jobs: [(account: Account, job: UserPlanning)] = []
        for account in machine.accounts {
            for (goal, isForAll) in goals {
                let records = Self.records(of: account, for: goal.client, on: machine)
                guard isForAll || !records.isEmpty else { continue }
                let job = UserPlanning(
                    goal: goal, records: records, facts: machine.facts, routes: machine.routes,
                    mirrorPort: machine.mirror.port,
                    isDryRun: machine.isDryRun)
                jobs.append((account, job))
            }
        }
        for ((account, job), result) in zip(jobs, machine.users.run(jobs)) {
            switch result {
            case .success(let reply): accept(reply, to: job, from: account)
            // docker has no settings in the home.
            case .failure where job.goal.client == .docker: break
            case .failure(let error):
                failures.append(.init(client: job.goal.client, account: account, error: error))
            }
        }
    }

    func add(to plan: inout ClientPlan) {
        plan.userFiles = files
        plan.userFailures = failures
        for note in notes where !plan.notes.contains(note) { plan.notes.append(note) }
    }

    private static func records(of account: Account, for client: MachineClient, on machine: Machine)
        -> [String: SetupRecords.File]
    {
        var records = machine.records.files.filter {
            $0.value.account?.home == account.home && $0.value.client == client
        }
        let path = account.home + Machine.goSettingsPath
        let copies = "\(Machine.scriptRecords)/go/\(account.name)"
        if client == .go, machine.ignoresScript, records[path] == nil,
            let written = try? machine.root.read(copies + "/written")
        {
            let original = (try? machine.root.read(copies + "/original")).map { Data($0) }
            records[path] = SetupRecords.File(
                client: .go, original: original, written: ["\(Digest(of: written))"], edits: [])
        }
        return records
    }

    mutating func accept(_ reply: UserPlanning.Reply, to job: UserPlanning, from account: Account) {
        let client = job.goal.client
        var allowed = Set(job.records.keys)
        switch job.goal {
        case .go:
            allowed.insert(account.home + Machine.goSettingsPath)
            publicProxies[account.user] = reply.publicProxy
        case .podman:
            allowed.formUnion(PodmanSetup.userFiles(of: account))
            logins += reply.logins.prefix(PodmanSetup.userFileLimit).filter { $0.utf8.count <= 255 }
            if account.user == 0 { rootsPodmanCheck = reply.podmanCheck }
        case .docker:
            if reply.hasRootlessDocker, rootlessDockerUser == nil { rootlessDockerUser = account }
        }
        for file in reply.files where allowed.remove(file.path) != nil {
            files.append(Self.confined(file, to: account, client))
        }
        notes += Self.printable(reply.notes)
        failures += reply.errors.prefix(4).map {
            .init(client: client, account: account, error: $0.printable)
        }
    }

    /// Marks a file and its records as the user's, so that only that user's processes ever interpret or write them.
    private static func confined(_ file: FileComparison, to account: Account, _ client: MachineClient)
        -> FileComparison
    {
        var file = file
        file.account = account
        file.client = client
        file.isSecret = false
        file.record?.account = account
        file.record?.client = client
        guard var change = file.change else { return file }
        change.record.account = account
        change.record.client = client
        change.missingDirectories.removeAll {
            !$0.hasPrefix(account.home + "/") || !file.path.hasPrefix($0 + "/")
        }
        change.lines = change.lines.map(printable)
        file.change = change
        return file
    }

    private static func printable(_ texts: [String]) -> [String] {
        texts.prefix(textLimit).map(SettingsError.printable)
    }
}
