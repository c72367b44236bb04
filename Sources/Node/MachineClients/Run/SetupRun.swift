import ClientProxy
import Glibc
import Problems
import Support

/// One run of `configure`, `update` or `restore`: inspects the machine, makes a plan, applies it and checks the result.
/// Blocks.
struct SetupRun {
    private let machine: Machine
    private let restartsDocker: Bool
    private let callNode: ClientSetup.NodeCall?
    private var report: SetupReport

    init(
        on machine: Machine, isDryRun: Bool, restartsDocker: Bool = false,
        callNode: ClientSetup.NodeCall? = nil
    ) {
        self.machine = machine
        self.restartsDocker = restartsDocker
        self.callNode = callNode
        machine.isDryRun = isDryRun
        report = SetupReport(isDryRun: isDryRun)
    }

    mutating func perform() throws -> SetupReport {
        let saved = machine.records
        let plan = try planAfterReplacement()
        report.notes += plan.notes
        report.problems += plan.refusals
        report.userProblems += plan.warnings
        report.route = plan.route
        noteInput()
        if let authority = plan.dockerAuthority { machine.records.dockerAuthority = authority }
        var changes = FileChanges(plan, on: machine)
        if let path = plan.containerdConfigFile, changes.includes(anyOf: [path]), machine.root.isLive,
            machine.root.exists(MachineClient.containerdSocket)
        {
            machine.records.outdatedContainerd = machine.root.stamp(of: MachineClient.containerdSocket)
        }
        let actions = DaemonActions(plan, changes, on: machine, restartsDocker: restartsDocker)
        let commands = (plan.commands + actions.commands).filter {
            $0.ifChanged.map(changes.includes) ?? true
        }
        let preparations = commands.filter { $0.stage == .beforeFiles }
        if machine.task != .restore { try changes.checkWritable() }
        if report.isDryRun {
            for command in preparations { try run(command) }
        } else {
            do { try changes.apply { for command in preparations { try run(command) } } } catch {
                // If this fails too, the pending records remain, and they also describe the unchanged files.
                try? saved.save(in: machine.root)
                throw error
            }
        }
        report.add(changes, on: machine)
        for command in commands where command.stage == .afterFiles {
            do { try run(command) } catch {
                report.problems.append(
                    Problem(.localCommandFailed, subject: command.summary, ["reason": "\(error)"]))
            }
        }
        report.notes += actions.notes
        if !report.isDryRun { finish(plan, actions, saved: saved) }
        report.problems += actions.pending.map(\.problem)
        report.userProblems += actions.warnings.map(\.problem)
        return report
    }

    private func makePlan() -> ClientPlan {
        machine.inspect()
        return machine.task == .restore ? ClientPlan(restoring: machine) : ClientPlan(configuring: machine)
    }

    private mutating func planAfterReplacement() throws -> ClientPlan {
        let first = makePlan()
        let replacements = first.commands.filter { $0.stage == .replacement }
        guard !replacements.isEmpty else { return first }
        try FileChanges(first, on: machine).checkWritable()
        for command in replacements { try run(command) }
        machine.ignoresScript = report.isDryRun
        return makePlan()
    }

    private func noteInput() {
        guard machine.task != .restore else { return }
        machine.records.setup = SetupRecords.Setup(
            dataDirectory: machine.dataDirectory, mirror: "\(machine.mirror)", clients: machine.clients,
            facts: machine.facts, dockerReadsHostsFiles: machine.docker?.readsHostsFiles ?? false)
    }

    /// Below a root directory, only the commands for the node apply.
    private mutating func run(_ command: PlannedCommand) throws {
        guard machine.root.isLive || command.isForNode else {
            return report.notes.append("on the running machine, \(command.summary)")
        }
        if !report.isDryRun {
            do { try command.perform(machine) } catch  where command.stage != .afterFiles {
                throw CommandFailure(.cannotCreate, "cannot \(command.summary): \(error)")
            }
        }
        report.commands.append(command.summary)
    }

    private mutating func finish(_ plan: ClientPlan, _ actions: DaemonActions, saved: SetupRecords) {
        if machine.task == .restore {
            let directory = machine.dataDirectory
            // Another machine's disk has a data directory of its own.
            let location = machine.root.exists(directory) ? machine.root.locate(directory) : directory
            if !directory.isEmpty { SetupResult.remove(from: location) }
            // The files that could not be restored keep their records for the next attempt.
            var remaining = SetupRecords()
            remaining.files = machine.records.files
            remaining.directories = machine.records.directories
            do { try remaining.save(in: machine.root) } catch {
                report.notes.append("\(error); run this again to delete it")
            }
            return
        }
        let bypasses = machine.root.isLive ? check(plan, actions) : []
        defer { report.problems += bypasses }
        do {
            if machine.records != saved || report.changed { try machine.records.save(in: machine.root) }
            let entries =
                (report.problems + report.userProblems).map { SetupResult.Entry($0) } + actions.pending
                + actions.warnings
            try SetupResult(entries: entries).write(to: machine.dataDirectory)
        } catch {
            report.problems.append(Problem(.localClientsOutdated, ["reason": "\(error)"]))
        }
    }

    /// An update may run during an outage, in which dockerd waits for the DNS. If one registry has or gets an entry
    /// in `/etc/hosts`, it therefore stands for the others.
    private func withoutLookups(_ checks: [ClientPlan.Check]) -> [ClientPlan.Check] {
        let hosts = String(decoding: (try? machine.root.read("/etc/hosts")) ?? [], as: UTF8.self)
        let names = Set(
            hosts.split(whereSeparator: \.isWhitespace) + HostsState.addresses.keys.map { $0[...] })
        func needsLookup(_ check: ClientPlan.Check) -> Bool {
            guard check.client == .docker, let registry = check.registry else { return false }
            return !names.contains(registry.text.prefix { $0 != ":" })
        }
        let hasEntry = checks.contains { $0.client == .docker && !needsLookup($0) }
        return hasEntry ? checks.filter { !needsLookup($0) } : checks
    }

    /// - Returns: the problems that the node has noted itself, and ends itself.
    private mutating func check(_ plan: ClientPlan, _ actions: DaemonActions) -> [Problem] {
        let waiting = actions.waiting
        let due = machine.task == .configure ? machine.clients : machine.records.unverified
        var checks = plan.checks.filter { check in
            // ctr reads the files itself, whatever the running containerd has read.
            due.contains(check.client) && (check.tool == .ctr || !waiting.contains(check.client))
        }
        if machine.task == .update { checks = withoutLookups(checks) }
        if report.changed { machine.inspect() }
        // dockerd applies a reload a moment after the signal.
        for _ in 1...20 where DaemonActions.lacksMirror(of: plan, on: machine) {
            usleep(250_000)
            machine.inspect()
        }
        let isConfiguring = machine.task == .configure
        let sessions =
            isConfiguring || !checks.isEmpty
            ? SessionCheck(on: machine, processes: actions.processes ?? []) : nil
        let result = FinalCheck(
            checks, gaps: actions.gaps + (sessions?.gaps ?? []), variables: sessions?.proxyVariables ?? [:],
            on: machine)
        let upstreams =
            result.isNodeSilent
            ? nil : callNode.map { UpstreamCheck(for: plan.clientRoutes, on: machine, call: $0) }
        let working = result.successes.filter { success in
            !result.gaps.contains { $0.client == success.client }
                && upstreams?.bypassed.contains(success.source) != true
        }
        report.checked = working.map(\.text) + (upstreams?.checked ?? [])
        report.unchecked = result.unchecked + result.gaps.map(\.text) + actions.unchecked
        for client in due where [.buildkit, .k3s, .rke2].contains(client) {
            report.unchecked.append("\(client.rawValue), because this command cannot pull through it")
        }
        report.unchecked += (sessions?.unchecked ?? []) + (upstreams?.unchecked ?? [])
        report.notes += upstreams?.notes ?? []
        report.problems += result.problems
        machine.records.unverified = MachineClient.allCases.filter {
            result.unverified.contains($0) || waiting.contains($0)
        }
        return upstreams?.problems ?? []
    }
}
