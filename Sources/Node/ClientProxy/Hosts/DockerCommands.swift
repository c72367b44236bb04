import Glibc

/// Finds the docker commands that have just started and may pull an image. A start of dockerd counts as one, because
/// it keeps the content of /etc/hosts for the first pulls. All methods block.
struct DockerCommands {
    struct Command: Equatable {
        let process: pid_t
        /// The first parts of the arguments that look like names of images.
        let hosts: [String]
    }

    /// The programs whose execution starts a search.
    static let programs = ["/usr/bin", "/usr/sbin", "/usr/local/bin"].flatMap { directory in
        programNames.map { "\(directory)/\($0)" }
    }
    private static let daemon = "dockerd"
    private static let programNames = ["docker", "docker-compose", daemon]
    private static let pullingWords: Set<String> = ["pull", "run", "create", "build", "up"]
    /// In milliseconds. The kernel opens a program before the process has its name and arguments.
    private static let pauses = [1, 1, 1, 2, 5, 10, 30, 100]
    /// The number of attempts that skip the processes of earlier searches, which is faster.
    private static let quickAttempts = 3

    private var earlierProcesses: Set<pid_t>
    private var knownCommands: Set<pid_t>

    /// The commands that run already are not reported.
    init() {
        earlierProcesses = Set(Self.processes())
        knownCommands = earlierProcesses.filter { Self.commandLine(of: $0) != nil }
    }

    /// - Parameter arguments: the words after the program's name.
    static func mayPull(_ program: String, _ arguments: [String]) -> Bool {
        guard program != daemon else { return !arguments.contains("--version") }
        // The later words of `docker exec app npm run build` are not docker's.
        let command = arguments.first { pullingWords.contains($0) || $0 == "exec" }
        return command != nil && command != "exec"
    }

    static func hosts(in arguments: [String]) -> [String] {
        arguments.filter { $0.contains("/") }.map { String($0.prefix { $0 != "/" && $0 != ":" }) }
    }

    static func isRunning(_ process: pid_t) -> Bool { access("/proc/\(process)", F_OK) == 0 }

    /// Waits until `watch` reports one of `programs`, and looks for its process.
    /// - Parameter found: gets each command at once, because it resolves a name within milliseconds.
    mutating func search(after watch: OpenWatch, found: (Command) -> Void) {
        _ = watch.next()
        var processes: [pid_t] = []
        for (attempt, pause) in Self.pauses.enumerated() {
            // A later command must not wait for the end of this search.
            if attempt < Self.quickAttempts {
                usleep(UInt32(pause) * 1000)
            } else if watch.hasNext(within: .milliseconds(pause)), attempt > Self.quickAttempts {
                return
            }
            processes = Self.processes()
            knownCommands.formIntersection(processes)
            let knownCount = knownCommands.count
            for process in processes.reversed() where !knownCommands.contains(process) {
                if attempt < Self.quickAttempts, earlierProcesses.contains(process) { continue }
                guard let (program, arguments) = Self.commandLine(of: process) else { continue }
                knownCommands.insert(process)
                guard Self.mayPull(program, arguments) else { continue }
                found(Command(process: process, hosts: Self.hosts(in: arguments)))
            }
            if knownCommands.count > knownCount { break }
        }
        earlierProcesses = Set(processes)
    }

    /// In ascending order.
    private static func processes() -> [pid_t] {
        guard let directory = opendir("/proc") else { return [] }
        defer { closedir(directory) }
        var processes: [pid_t] = []
        while let entry = readdir(directory) {
            let process = withUnsafePointer(to: &entry.pointee.d_name.0) { atoi($0) }
            if process > 0 { processes.append(process) }
        }
        return processes
    }

    /// Returns nil for another program.
    private static func commandLine(of process: pid_t) -> (program: String, arguments: [String])? {
        let name = String(decoding: head(of: "/proc/\(process)/comm", limit: 32).dropLast(), as: UTF8.self)
        guard programNames.contains(name) else { return nil }
        let words = head(of: "/proc/\(process)/cmdline", limit: 1024).split(separator: 0)
        return words.isEmpty ? nil : (name, words.dropFirst().map { String(decoding: $0, as: UTF8.self) })
    }

    private static func head(of path: String, limit: Int) -> [UInt8] {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return [] }
        defer { close(descriptor) }
        return [UInt8](unsafeUninitializedCapacity: limit) { buffer, count in
            count = max(read(descriptor, buffer.baseAddress, limit), 0)
        }
    }
}
