import Glibc
import Support
import Upstream

/// What a plan is made from: a machine's programs, its users, and its files as they would be without edgenode's changes.
/// Root's machine reads only the system's files, and that of a `UserJob` only its user's.
/// Planning against that view gives the same plan however often it has been applied. All methods block.
package final class Machine {
    package enum Task: Sendable { case configure, update, restore }

    /// The port of `edgenode-proxy.socket`, which answers even while the node is stopped.
    package static let socketMirror = UpstreamOrigin(scheme: .http, host: "127.0.0.1", port: 4898)
    static let scriptRecords = "/var/lib/edgenode-client"
    private static let programDirectories = [
        "/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin", "/usr/local/go/bin",
        "/opt/rke2/bin", "/snap/bin",
    ]

    package let task: Task
    /// The node's data directory, which is never below the root. Empty if it is unknown.
    package var dataDirectory = ""
    /// The address at which the clients reach the node.
    package var mirror = socketMirror
    package var facts: SetupFacts
    /// The clients to configure.
    package var clients: [MachineClient] = []
    /// Nil unless dockerd is installed.
    package var docker: DockerDaemon?
    /// Which clients may use the node for which sources.
    var routes = RouteDecision()
    var accounts: [Account] = []
    var records: SetupRecords
    /// Whether to read the files as they will be after the setup script's uninstaller.
    var ignoresScript = false
    var isDryRun = false
    package let root: MachineRoot
    let users: UserProcesses

    init(_ root: MachineRoot, task: Task, records: SetupRecords, facts: SetupFacts) {
        self.root = root
        users = UserProcesses(root)
        self.task = task
        self.records = records
        self.facts = facts
    }

    package var hasSystemd: Bool { root.exists(root.isLive ? "/run/systemd/system" : "/etc/systemd/system") }

    /// Whether the package's socket can hold the mirror's port.
    package var hasProxySocket: Bool {
        let directories = ["/etc", "/usr/local/lib", "/usr/lib", "/lib"]
        return hasSystemd
            && directories.contains { root.exists("\($0)/systemd/system/edgenode-proxy.socket") }
    }

    /// Returns a program's path. sudo and systemd leave some of the usual directories out of `PATH`.
    package func program(_ name: String) -> String? {
        let candidates = (searchPath.split(separator: ":")).map { "\($0)/\(name)" }
        return candidates.first { $0.hasPrefix("/") && root.status(of: $0).map(Self.isProgram) == true }
    }

    /// Returns a word such as `enabled`, `disabled` or `masked`.
    func fileState(ofUnit unit: String) -> String {
        TextDecoding.trimmed((try? systemctl("show", "--value", "--property=UnitFileState", unit)) ?? "")
    }

    var searchPath: String {
        let inherited = root.isLive ? getenv("PATH").map { [String(cString: $0)] } ?? [] : []
        return (inherited + Self.programDirectories).joined(separator: ":")
    }

    private static func isProgram(_ status: stat) -> Bool {
        status.st_mode & S_IFMT == S_IFREG && status.st_mode & 0o111 != 0
    }

    /// Returns a file without edgenode's changes, or nil if it would not exist.
    package func read(_ path: String) throws(SettingsError) -> [UInt8]? {
        let current = try root.read(path)
        if let record = records.files[path] { return try record.base(of: current, at: path) }
        guard ignoresScript, current != nil else { return current }
        func copy(_ kind: String) -> String { "\(Self.scriptRecords)/\(kind)\(path)" }
        return try root.read(copy("written")) == current ? root.read(copy("original")) : current
    }

    /// Like `read`, for a file that must be UTF-8.
    package func text(_ path: String) throws(SettingsError) -> String? {
        guard let bytes = try read(path) else { return nil }
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw SettingsError(path, "is not UTF-8 text")
        }
        return text
    }

    /// Returns the sorted names in a directory, without the files that edgenode has created.
    package func names(in directory: String) throws(SettingsError) -> [String] {
        root.names(in: directory).filter { name in
            let path = "\(directory)/\(name)"
            let isScripts = ignoresScript && root.exists("\(Self.scriptRecords)/written\(path)")
            guard records.files[path] != nil || isScripts else {
                return !name.hasSuffix(MachineRoot.temporarySuffix)
            }
            // The caller that reads the file reports the error.
            do throws(SettingsError) { return try read(path) != nil } catch { return true }
        }
    }

    /// Returns the paths of the files in a directory whose names have the suffix.
    func files(in directory: String, suffix: String) throws(SettingsError)
        -> [String]
    {
        try names(in: directory).filter { $0.hasSuffix(suffix) }.map { "\(directory)/\($0)" }
    }

    /// Runs a program of the running machine, and returns its standard output.
    /// - Parameter words: the program's name and its arguments.
    /// - Throws: with the program's last message, unless it exits with 0.
    @discardableResult
    package func run(
        _ words: [String], input: [UInt8] = [], environment: [String: String]? = nil,
        within time: Duration = .seconds(10)
    ) throws(CommandFailure) -> String {
        let name = words.first ?? ""
        guard root.isLive, let path = name.hasPrefix("/") ? name : program(name) else {
            throw CommandFailure(.unavailable, "\(name) is not installed")
        }
        let invocation = ChildProcess.Invocation(
            program: path, arguments: Array(words.dropFirst()), input: input, environment: environment,
            time: time, hasNoTerminal: true)
        let result: (output: [UInt8], ending: ChildProcess.Ending)
        do { result = try ChildProcess.run(invocation, limit: 1 << 20) } catch {
            throw CommandFailure(.unavailable, "\(name): \(error.reason)")
        }
        guard result.ending.status == 0 else {
            let lines = MarkedText.lines(of: result.ending.errors).map(TextDecoding.trimmed)
            let message = lines.last { !$0.isEmpty } ?? "\(name) exited with status \(result.ending.status)"
            throw CommandFailure(.incomplete, TerminalText.line(String(message.prefix(600))))
        }
        return String(decoding: result.output, as: UTF8.self)
    }

    package func isActive(_ unit: String) -> Bool {
        hasSystemd && (try? run(["systemctl", "--quiet", "is-active", unit])) != nil
    }
}
