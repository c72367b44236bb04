import FoundationEssentials
import Glibc
import Support

/// Lists the machine's daemons. It is a job, because reading a process's memory waits for the file systems that the
/// process has mapped.
struct ProcessListing: UserJob {
    struct Process: Codable {
        let id: pid_t
        let parent: pid_t
        let user: uid_t
        let name: String
        /// Tells the process from a later one with the same ID.
        let identity: String
        /// The service of a process whose parent is systemd.
        let unit: String?
        /// Whether the service belongs to the user's own systemd.
        let isUserUnit: Bool
        /// The first words of the command line, for the programs in `names`.
        let arguments: [String]
        /// Those that are in `ProcessListing.variables`.
        let variables: [String: String]
    }

    static let name = "processes"
    private static let processLimit = 100
    private static let textLimit = 300

    /// The programs to list.
    let names: [String]
    /// The main process of any service is listed too if it has one of these variables.
    let variables: [String]

    /// Returns root's processes first. Those in containers are left out.
    func perform(in root: MachineRoot, as account: Account) -> [Process] {
        let ids = ((try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []).compactMap {
            pid_t($0)
        }
        let found = ids.filter { $0 != getppid() && $0 != getpid() }.compactMap(process)
        return Array(found.sorted { ($0.user, $0.id) < ($1.user, $1.id) }.prefix(Self.processLimit))
    }

    /// Returns nil if the process has ended.
    static func identity(of id: pid_t) -> String? {
        fields(of: id).dropFirst(19).first.map { "\(id):\($0)" }
    }

    /// Whether two paths lead to one file.
    static func isSameFile(_ first: String, _ second: String) -> Bool {
        var one = stat()
        var other = stat()
        return stat(first, &one) == 0 && stat(second, &other) == 0 && one.st_dev == other.st_dev
            && one.st_ino == other.st_ino
    }

    private func process(_ id: pid_t) -> Process? {
        guard let parent = Self.fields(of: id).dropFirst().first.flatMap({ pid_t($0) }) else { return nil }
        let name = TextDecoding.trimmed(Self.text("comm", of: id))
        let isChildOfSystemd = Self.text("comm", of: parent) == "systemd\n"
        let isNamed = names.contains(name)
        guard isNamed || isChildOfSystemd else { return nil }
        let unit = isChildOfSystemd ? Self.service(of: id) : nil
        var values: [String: String] = [:]
        for entry in Self.text("environ", of: id).split(separator: "\0") {
            let parts = entry.split(separator: "=", maxSplits: 1).map { String($0.prefix(Self.textLimit)) }
            if parts.count == 2, variables.contains(parts[0]) { values[parts[0]] = parts[1] }
        }
        var status = stat()
        guard isNamed || unit != nil && !values.isEmpty, Self.isSameFile("/proc/\(id)/root/etc", "/etc"),
            stat("/proc/\(id)", &status) == 0, let identity = Self.identity(of: id)
        else { return nil }
        let words = isNamed ? Self.text("cmdline", of: id).prefix(1000).split(separator: "\0") : []
        return Process(
            id: id, parent: parent, user: status.st_uid, name: name, identity: identity, unit: unit,
            isUserUnit: parent != 1, arguments: words.map(String.init), variables: values)
    }

    /// systemd uses the unified hierarchy of control groups, or on older machines one of its own.
    private static func service(of id: pid_t) -> String? {
        let groups = text("cgroup", of: id).split(separator: "\n").reversed().filter {
            $0.hasPrefix("0::") || $0.contains(":name=systemd:")
        }
        let units = groups.compactMap { group in
            group.split(separator: "/").last { $0.hasSuffix(".service") || $0.hasSuffix(".scope") }
        }
        return units.first.flatMap { $0.hasSuffix(".service") ? String($0) : nil }
    }

    /// The fields of `stat` after the name, which may contain spaces (proc_pid_stat(5)).
    private static func fields(of id: pid_t) -> [Substring] {
        text("stat", of: id).split(separator: ")").last?.split(separator: " ") ?? []
    }

    private static func text(_ file: String, of id: pid_t) -> String {
        let path = "/proc/\(id)/\(file)"
        let bytes = try? MachineRoot.readRegularFile(path, named: path, limit: 256 << 10)
        return String(decoding: bytes ?? [], as: UTF8.self)
    }
}
