import FoundationEssentials
import Glibc
import NodeConfig
import Support

/// conf.d/setup.toml, which `edgenode setup` writes. It is the only configuration file in a backup.
struct SetupFile {
    /// The key in a snapshot's `files`.
    static let backupName = "conf.d/setup.toml"

    private let main: String
    private let directory: String
    var path: String { directory + "/setup.toml" }
    var exists: Bool { access(path, F_OK) == 0 }

    /// - Parameter file: the main configuration file, if there is one.
    init(beside file: String?) throws(CommandFailure) {
        let main = file ?? ConfigurationFile.userFile() ?? ConfigurationFile.systemWide
        guard let directory = ConfigurationFile.dropInDirectory(of: main) else {
            throw CommandFailure(
                .usage, "conf.d is read only beside a file named cluster.toml; rename \(main)")
        }
        (self.main, self.directory) = (main, directory)
    }

    /// Returns nil if the file does not exist.
    func read() throws(CommandFailure) -> [UInt8]? {
        guard exists else { return nil }
        guard let data = FileManager.default.contents(atPath: path) else {
            throw CommandFailure(.noPermission, "cannot read \(path); run this with sudo")
        }
        return Array(data)
    }

    /// Creates the file, unless it exists or would make the configuration invalid.
    func create(_ bytes: [UInt8]) throws(CommandFailure) {
        // The node's user must be able to read what root creates.
        let mask = umask(0o022)
        defer { umask(mask) }
        do {
            try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
            if access(main, F_OK) != 0 { try AtomicFile.write([UInt8](), to: main, mode: 0o644) }
            try AtomicFile.write(bytes, to: path, mode: 0o644, ifExists: .fail)
        } catch {
            throw CommandFailure(.noPermission, "cannot write \(path); run this with sudo")
        }
        do { _ = try ConfigurationFile.load(main) } catch {
            unlink(path)
            throw CommandFailure(
                .usage, "the configuration was not changed, because the settings would be invalid:\n\(error)")
        }
    }

    /// Returns the configuration files that neither a backup nor a new installation provides.
    static func otherFiles(beside file: String) -> [String] {
        let files = FileManager.default
        let contents = files.contents(atPath: file)
        let isDefault =
            contents?.isEmpty == true
            || contents == files.contents(atPath: "/usr/share/edgenode/cluster.toml")
        var paths = isDefault ? [] : [file]
        if let setup = try? SetupFile(beside: file),
            let names = try? files.contentsOfDirectory(atPath: setup.directory)
        {
            paths += names.sorted().map { "\(setup.directory)/\($0)" }.filter { $0 != setup.path }
        }
        return paths
    }
}
