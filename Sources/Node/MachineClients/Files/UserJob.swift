import FoundationEssentials
import Glibc
import NodeEnvironment
import Support

/// Work on a user's files, which runs in a child process of that user (Sources/Node/client-nodes.md).
protocol UserJob: Codable, Sendable {
    /// Root must check every value in it, because the user's files may have taken control of the process.
    associatedtype Reply: Codable, Sendable

    /// Selects the job's type in the child.
    static var name: String { get }

    /// Runs in the child. Blocks.
    func perform(in root: MachineRoot, as account: Account) -> Reply
}

/// What root sends to the child.
struct UserJobInput<Job: UserJob>: Codable {
    let root: String
    let account: Account
    let job: Job
}

/// One line of the child's output, which ends with the reply.
struct UserJobOutput<Reply: Codable>: Codable {
    /// The file that the child is about to use, so that root can name it if the child gets no further.
    var path: String?
    var reply: Reply?
}

/// The limits of a child.
enum UserJobLimits {
    static let time = Duration.seconds(10)
    static let memoryBytes = 256 << 20
    static let fileBytes = 64 << 10
    static let outputBytes = 1 << 20
}

extension UserJob {
    /// The child's side: reads the job from standard input, becomes the user, and prints the reply. A process that is not
    /// root keeps its own user.
    static func serve() throws {
        let input = try JSONCoding.decode(UserJobInput<Self>.self, from: readToEnd(STDIN_FILENO))
        let account = input.account
        var root = try MachineRoot(input.root)
        guard chdir("/") == 0, lower(RLIMIT_CORE, to: 0), lower(RLIMIT_DATA, to: UserJobLimits.memoryBytes),
            geteuid() != 0 || account.user == 0
                || ProcessUser.dropPrivileges(to: account.user, group: account.group)
        else { throw CommandFailure(.noPermission, "cannot become the user \(account.name)") }
        root.fileLimit = UserJobLimits.fileBytes
        root.observer = { path in print(UserJobOutput<Reply>(path: path)) }
        // A home on a dead server then fails as a whole, and not as one of its files.
        _ = root.exists(account.home)
        print(UserJobOutput(reply: input.job.perform(in: root, as: account)))
    }

    private static func print(_ output: UserJobOutput<Reply>) {
        let line = Array((try? JSONEncoder().encode(output)) ?? Data()) + [UInt8(ascii: "\n")]
        _ = line.withUnsafeBytes { writeAll($0, to: STDOUT_FILENO) }
    }

    private static func readToEnd(_ descriptor: Int32) -> [UInt8] {
        var bytes: [UInt8] = []
        var part = [UInt8](repeating: 0, count: 64 << 10)
        while case let count = pread(descriptor, &part, part.count, off_t(bytes.count)), count > 0 {
            bytes += part[..<count]
        }
        return bytes
    }

    private static func lower(_ resource: __rlimit_resource, to value: Int) -> Bool {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(resource.rawValue), &limit) == 0 else { return false }
        limit.rlim_cur = min(limit.rlim_cur, rlim_t(value))
        limit.rlim_max = limit.rlim_cur
        return setrlimit(__rlimit_resource_t(resource.rawValue), &limit) == 0
    }
}
