import FoundationEssentials
import Glibc
import NodeConfig
import NodeEnvironment
import Support

/// A file in conf.d that a command writes. That of `edgenode setup` is the only configuration file in a backup.
package struct SetupFile {
    /// The key in a snapshot's `files`.
    package static let backupName = "conf.d/setup.toml"

    package let main: String
    private let directory: String
    private let name: String
    package var path: String { "\(directory)/\(name).toml" }
    package var absolutePath: String {
        path.hasPrefix("/") ? path : FileManager.default.currentDirectoryPath + "/" + path
    }
    private var unshownPath: String { "\(directory)/.\(name)-unshown-tokens" }
    package var exists: Bool { access(path, F_OK) == 0 }

    /// - Parameter file: the main configuration file, if there is one.
    package init(beside file: String?, name: String = "setup") throws(CommandFailure) {
        let main = file ?? ConfigurationFile.userFile() ?? ConfigurationFile.systemWide
        guard let directory = ConfigurationFile.dropInDirectory(of: main) else {
            throw CommandFailure(
                .usage, "conf.d is read only beside a file named cluster.toml; rename \(main)")
        }
        (self.main, self.directory, self.name) = (main, directory, name)
    }

    /// Returns nil if the file does not exist.
    package func read() throws(CommandFailure) -> [UInt8]? {
        guard exists else { return nil }
        guard let data = FileManager.default.contents(atPath: path) else {
            throw CommandFailure(.noPermission, "cannot read \(path); run this with sudo")
        }
        return Array(data)
    }

    /// Returns nil if the file does not exist.
    package func document() throws(CommandFailure) -> EditableTOML? {
        guard let bytes = try read() else { return nil }
        guard let text = try? TextDecoding.decode(bytes) else {
            throw CommandFailure(.configuration, "\(path) is not a text file")
        }
        return try EditableTOML(text, file: path)
    }

    /// Creates the file, unless it exists or would make the configuration invalid.
    package func create(_ bytes: [UInt8]) throws(CommandFailure) {
        try writing {
            if access(main, F_OK) != 0 { try AtomicFile.write([UInt8](), to: main, mode: 0o644) }
            try AtomicFile.write(bytes, to: path, mode: 0o644, ifExists: .fail)
        }
        try validate { _ = unlink(path) }
    }

    /// Replaces the file, unless that would make the configuration invalid. Its owner and mode are kept.
    /// - Returns: false if the file has this content already.
    package func update(to next: EditableTOML) throws(CommandFailure) -> Bool {
        guard let previous = try read(), try document()?.text != next.text else { return false }
        var status = stat()
        stat(path, &status)
        func replace(with bytes: [UInt8]) throws {
            try AtomicFile.write(bytes, to: path, mode: status.st_mode & 0o777)
            _ = chown(path, status.st_uid, status.st_gid)
        }
        try writing { try replace(with: Array(next.text.utf8)) }
        try validate { try replace(with: previous) }
        return true
    }

    /// The hashes of the tokens that were generated but never shown, because the command was interrupted.
    package var unshownTokens: [String] {
        ((try? TextFile(unshownPath).text) ?? "").split(separator: "\n").map(String.init)
    }

    package func setUnshownTokens(_ hashes: [String]) throws(CommandFailure) {
        guard hashes.sorted() != unshownTokens else { return }
        try writing {
            guard !hashes.isEmpty else { return try FileManager.default.removeItem(atPath: unshownPath) }
            try AtomicFile.write(
                Array(hashes.sorted().joined(separator: "\n").utf8), to: unshownPath, mode: 0o644)
        }
    }

    private func validate(undo: () throws -> Void) throws(CommandFailure) {
        do { _ = try ProcessUser.asRoot { try ConfigurationFile.load(main) } } catch {
            try writing(undo)
            if !exists { try setUnshownTokens([]) }
            throw CommandFailure(
                .usage, "the configuration was not changed, because the settings would be invalid:\n\(error)")
        }
    }

    private func writing(_ body: () throws -> Void) throws(CommandFailure) {
        // The node's user must be able to read what root creates.
        let mask = umask(0o022)
        defer { umask(mask) }
        do {
            try ProcessUser.asRoot {
                try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
                try body()
            }
        } catch {
            throw CommandFailure(
                .noPermission, "cannot write \(path); run this with sudo, and check that the disk is writable"
            )
        }
    }

    /// Returns the configuration files that neither a backup nor a new installation provides.
    package static func otherFiles(beside file: String) -> [String] {
        let files = FileManager.default
        // The file of a new installation has only comments, whose wording depends on the release and the prefix.
        let lines = files.contents(atPath: file)?.split(separator: UInt8(ascii: "\n"))
        let isDefault = lines?.allSatisfy { $0.first == UInt8(ascii: "#") } == true
        var paths = isDefault ? [] : [file]
        if let setup = try? SetupFile(beside: file),
            let names = try? files.contentsOfDirectory(atPath: setup.directory)
        {
            paths += names.sorted().map { "\(setup.directory)/\($0)" }.filter { $0 != setup.path }
        }
        return paths
    }
}
