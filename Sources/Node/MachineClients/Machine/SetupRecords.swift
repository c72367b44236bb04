import FoundationEssentials
import Glibc
import Logging
import Support

/// What edgenode has changed on the machine, and how to undo it (Sources/Node/state-formats.md). The records are
/// saved before each change, so they cover every state that a power cut can leave.
struct SetupRecords: Codable, Equatable, Sendable {
    struct File: Codable, Equatable, Sendable {
        var client: MachineClient
        var account: Account?
        /// The file without edgenode's changes, or nil if it would not exist.
        var original: Data?
        /// The digests of the contents that are `original` with nothing but edgenode's changes.
        var written: [String]
        var edits: [FileEdit]

        /// Returns the file without edgenode's changes, or nil if nothing else is in it.
        func base(of current: [UInt8]?, at path: String) throws(SettingsError) -> [UInt8]? {
            let original = original.map { Array($0) }
            guard var bytes = current, current != original else { return current }
            if written.contains("\(Digest(of: bytes))") { return original }
            for edit in edits.reversed() {
                guard let reverted = edit.reverted(in: bytes, original: original ?? []) else {
                    throw SettingsError(
                        path, "has a syntax error, or only one of edgenode's two marker lines")
                }
                bytes = reverted
            }
            let isBlank = bytes.allSatisfy { $0 <= 0x20 || "{}".utf8.contains($0) }
            return original == nil && isBlank ? nil : bytes
        }
    }

    /// The input of the last `configure`, with which `update` plans again.
    struct Setup: Codable, Equatable, Sendable {
        var dataDirectory: String
        var mirror: String
        var clients: [MachineClient]
        var facts: SetupFacts
        var dockerReadsHostsFiles: Bool
    }

    /// Exists once `configure` has compared the clients' routes with the node's, which release 0.6.0 did not do.
    struct Route: Codable, Equatable, Sendable {
        /// See `ClientEnvironments.caller`.
        var callerVariables: [String: String]
        /// The routes of each client at the last run, which stand in for settings that cannot be read.
        var registries: [String: [RegistryRoute.Record]]?
    }

    static let directory = "/var/lib/edgenode-setup"
    private static let path = directory + "/records.json"
    private static let currentVersion = 1

    private var version = currentVersion
    var setup: Setup?
    var files: [String: File] = [:]
    /// The directories that edgenode has created, each with the user in whose home it is.
    var directories: [String: Account?] = [:]
    /// The clients whose pulls `update` checks, because they have failed or could not be tried yet.
    var unverified: [MachineClient] = []
    /// The stamp of containerd's socket when its configuration was changed.
    var outdatedContainerd: String?
    /// The stamp of dockerd's PID file when a `hosts.toml` was changed while its builder was in use.
    var outdatedBuilder: String?
    /// The identities of the other processes that were running when their files were changed.
    var outdatedDaemons: [String]?
    var dockerAuthority: DockerAuthority?
    var route: Route?

    init() {}

    /// Blocks.
    init(in root: MachineRoot) throws(CommandFailure) {
        let location = root.locate(Self.path)
        do { self = try Self.file(in: root).read() ?? SetupRecords() } catch {
            throw CommandFailure(
                .badData,
                "cannot read the records of the clients' settings (\(error)); restore \(location) from a backup, "
                    + "or remove edgenode's settings by hand and delete \(root.locate(Self.directory))")
        }
        guard version <= Self.currentVersion else {
            throw CommandFailure(.badData, "\(location) is from a later release; upgrade edgenode")
        }
    }

    /// Blocks. Empty records leave no file.
    func save(in root: MachineRoot) throws(SettingsError) {
        guard self != SetupRecords() else {
            // A copy without its file would bring the records back.
            for suffix in [".new", ".copy.new", ".copy", ""] where root.exists(Self.path + suffix) {
                try StagedFile.remove(Self.path + suffix, in: root)
            }
            return
        }
        do { try Self.file(in: root).write(self) } catch {
            let reason = (error as? AtomicFile.Failure)?.reason ?? "\(error)"
            throw SettingsError(Self.path, "cannot be written: \(reason)")
        }
    }

    private static func file(in root: MachineRoot) -> MirroredFile<SetupRecords> {
        MirroredFile(root.locate(path), logger: Logger(label: "clients") { _ in SwiftLogNoOpLogHandler() })
    }
}
