import Glibc
import Support
import Synchronization

/// Root's side of `UserJob`: starts the children, limits their time and output, and outlives any failure of theirs. All
/// methods block.
final class UserProcesses: Sendable {
    private struct Progress {
        var output: [UInt8] = []
        var ending: Result<ChildProcess.Ending, ChildProcess.Failure>?
    }

    /// The arguments of `UserJobCommand`, which the job's name follows.
    private static let command = ["clients", "user-job"]
    private static let concurrency = 16
    /// After this time, `run` starts no further user, so that the update of the system's files ends within its limit.
    private static let roundTime = Duration.seconds(90)

    private let root: MachineRoot
    /// The users whose homes have not responded. They are not tried again.
    private let unresponsive = Mutex<[Account: SettingsError]>([:])

    init(_ root: MachineRoot) { self.root = root }

    /// Runs the jobs of several users at once, and those of one user in order. A worker ends after its first slow user,
    /// so the timeouts of dead homes do not add up, and each such user costs the others only one worker.
    /// - Returns: the results, in the order of the jobs.
    func run<Job: UserJob>(_ jobs: [(account: Account, job: Job)]) -> [Result<Job.Reply, SettingsError>] {
        var seen: Set<Account> = []
        let queue = Monitor(jobs.map(\.account).filter { seen.insert($0).inserted }[...])
        let results = Monitor<[Int: Result<Job.Reply, SettingsError>]>([:])
        let deadline = ContinuousClock.now + Self.roundTime
        let workerCount = max(1, min(Self.concurrency, seen.count))
        let activeWorkers = Monitor(workerCount)
        @Sendable func work() {
            defer { activeWorkers.update { $0 -= 1 } }
            while let account = queue.update({ $0.popFirst() }) {
                let start = ContinuousClock.now
                for index in jobs.indices where jobs[index].account == account && .now < deadline {
                    let result = run(jobs[index].job, as: account)
                    results.update { $0[index] = result }
                }
                if start.duration(to: .now) >= UserJobLimits.time { return }
            }
        }
        for _ in 1..<workerCount {
            do { try Thread(name: "users", work).detach() } catch { activeWorkers.update { $0 -= 1 } }
        }
        work()
        activeWorkers.wait { $0 == 0 ? .done(()) : .until(nil) }
        let found = results.update { $0 }
        let reason = "was not reached in time, because other homes are slow"
        return jobs.indices.map { found[$0] ?? .failure(SettingsError(jobs[$0].account.home, reason)) }
    }

    func run<Job: UserJob>(_ job: Job, as account: Account) -> Result<Job.Reply, SettingsError> {
        if let error = unresponsive.withLock({ $0[account] }) { return .failure(error) }
        let input = try? JSONCoding.encode(UserJobInput(root: root.prefix, account: account, job: job))
        let progress = Self.attend(Job.name, input: input ?? [])
        let lines = progress.output.split(separator: UInt8(ascii: "\n")).suffix(2).reversed()
        // The last line may have been cut off.
        let last = lines.lazy.compactMap { try? JSONCoding.decode(UserJobOutput<Job.Reply>.self, from: $0) }
            .first
        if let reply = last?.reply { return .success(reply) }
        let error = SettingsError(last?.path ?? account.home, Self.reason(for: progress, as: account))
            .printable
        if last?.path == account.home { unresponsive.withLock { $0[account] = error } }
        return .failure(error)
    }

    private static func reason(for progress: Progress, as account: Account) -> String {
        switch progress.ending {
        case .failure(.slow), nil:
            "does not respond, or takes more than \(UserJobLimits.time.components.seconds) s to process"
        case .failure(.stopped): "needs more than \(UserJobLimits.outputBytes >> 20) MiB of settings"
        case .failure(let failure): "cannot be opened as the user \(account.name): \(failure.reason)"
        case .success(let ending) where ending.status > 128:
            "cannot be processed in \(UserJobLimits.memoryBytes >> 20) MiB of memory, or its process was "
                + "killed (signal \(ending.status - 128))"
        case .success(let ending):
            "cannot be opened as the user \(account.name): "
                + (MarkedText.lines(of: ending.errors).last ?? "status \(ending.status)")
        }
    }

    /// Runs a child from a thread that can be abandoned, because a user's file system can keep even a killed process alive.
    private static func attend(_ name: String, input: [UInt8]) -> Progress {
        let progress = Monitor(Progress())
        let deadline =
            monotonicNanoseconds() + UInt64(UserJobLimits.time.components.seconds + 2) * 1_000_000_000
        let thread = try? Thread(name: "user-job") {
            let ending = Result { () throws(ChildProcess.Failure) in
                let file = try memoryFile(with: input)
                defer { withExtendedLifetime(file) {} }
                var invocation = invocation(command + [name])
                invocation.inputFile = file.descriptor
                return try ChildProcess.run(invocation) { bytes in
                    progress.update(waking: .none) { progress in
                        guard progress.output.count + bytes.count <= UserJobLimits.outputBytes else {
                            return false
                        }
                        progress.output += bytes
                        return true
                    }
                }
            }
            progress.update { $0.ending = ending }
        }
        guard let thread else { return Progress(ending: .failure(.system("no thread can be started"))) }
        thread.detach()
        return progress.wait {
            $0.ending != nil || monotonicNanoseconds() >= deadline ? .done($0) : .until(deadline)
        }
    }

    private static func invocation(_ arguments: [String]) -> ChildProcess.Invocation {
        // The link still leads to this program after an upgrade has replaced its file. A chroot may have no /proc.
        let program = access("/proc/self/exe", X_OK) == 0 ? "/proc/self/exe" : CommandLine.arguments[0]
        var environment = ["SWIFT_BACKTRACE": "enable=no"]
        for name in ["LD_LIBRARY_PATH", "PATH"] {
            environment[name] = getenv(name).map { String(cString: $0) }
        }
        return ChildProcess.Invocation(
            program: program, arguments: arguments, environment: environment, time: UserJobLimits.time,
            hasNoTerminal: true)
    }

    /// The file needs no room on a disk. The Glibc module does not export memfd_create(2).
    private static func memoryFile(with bytes: [UInt8]) throws(ChildProcess.Failure) -> OpenFile {
        typealias Create = @convention(c) (UnsafePointer<CChar>, UInt32) -> Int32
        let closeOnExec: UInt32 = 1
        let create = dlsym(nil, "memfd_create").map { unsafeBitCast($0, to: Create.self) }
        guard let descriptor = create?("user-job", closeOnExec), descriptor >= 0 else {
            throw .system(ErrorMessage.system(errno))
        }
        let file = OpenFile(owning: descriptor)
        let code = bytes.withUnsafeBytes { writeAll($0, to: descriptor) }
        guard code == 0 else { throw .system(ErrorMessage.system(code)) }
        return file
    }
}
