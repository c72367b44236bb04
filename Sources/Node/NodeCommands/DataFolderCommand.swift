import ArgumentParser
import FoundationEssentials
import Glibc
import NodeEnvironment
import Support

struct DataFolderCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "data-folder",
        abstract: "Create the data directory and assign it to the node's user.",
        discussion: """
            Use this for containers whose data directory is a host directory that is initially owned by \
            root. Run it as root before the node starts. A directory that the user already owns is left \
            unchanged, also while a node is running.

            EXAMPLE
              edgenode data-folder --owner 65532
            """)

    @Option(
        help: ArgumentHelp(
            "The numeric user ID and group ID. The group ID defaults to the user ID.", valueName: "uid[:gid]")
    )
    var owner: String
    @OptionGroup var options: ConfigurationOptions

    func run() throws {
        let numbers = owner.split(separator: ":", omittingEmptySubsequences: false).map { UInt32($0) }
        guard (1...2).contains(numbers.count), let user = numbers[0], let group = numbers.last ?? nil else {
            throw CommandFailure(.usage, "--owner must be a numeric user ID, such as 65532 or 65532:65532")
        }
        let folder = DataDirectory(try options.load().configuration.node.dataDirectory)
        try folder.give(to: user, group)
    }
}

extension DataDirectory {
    /// Creates the directory if it is missing, and changes its owner recursively. The directory itself is
    /// changed last, so one that the user already owns needs no further work.
    /// - Throws: `CommandFailure` naming the path whose owner cannot be changed.
    func give(to user: uid_t, _ group: gid_t) throws(CommandFailure) {
        var status = stat()
        // In a container, root may not be allowed to write to another user's directory.
        if lstat(path, &status) != 0 { try create() }
        if lstat(path, &status) == 0, (status.st_uid, status.st_gid) == (user, group) { return }
        guard !isInUse else {
            throw CommandFailure(.unavailable, "a running node is using \(path): stop it first")
        }
        // Kubelet creates the directory accessible to all. Root may restrict its own directory; another
        // user's was already used by a node.
        if status.st_uid == geteuid(), chmod(path, 0o700) != 0 { throw Self.refusal(path) }
        try Self.give(path, to: user, group)
    }

    private static func give(_ path: String, to user: uid_t, _ group: gid_t) throws(CommandFailure) {
        var status = stat()
        guard lstat(path, &status) == 0 else { throw refusal(path) }
        if status.st_mode & S_IFMT == S_IFDIR {
            let names: [String]
            do { names = try FileManager.default.contentsOfDirectory(atPath: path) } catch {
                throw CommandFailure(.noPermission, "cannot list \(path): run this as root")
            }
            for name in names { try give(path + "/" + name, to: user, group) }
        }
        guard lchown(path, user, group) == 0 else { throw refusal(path) }
    }

    private static func refusal(_ path: String) -> CommandFailure {
        let reason = String(cString: strerror(errno))
        return CommandFailure(
            .noPermission, "cannot change the owner of \(path): \(reason); run this as root")
    }
}
