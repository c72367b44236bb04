import FoundationEssentials
import Glibc
import NodeConfig
import NodeEnvironment
import Support

/// A copy, in the data directory, of the configuration files with which a pod last started its node. All methods block.
package struct LastGoodConfiguration: Sendable {
    /// The text of each file, by its path relative to the configuration directory.
    package typealias Files = [String: String]

    private static let mainFile = "cluster.toml"

    private let directory: String

    package init(_ folder: DataDirectory) { directory = folder.path + "/last-good-configuration" }

    /// The copy's main file, or nil if there is no copy.
    package var file: String? {
        let path = "\(directory)/\(Self.mainFile)"
        return access(path, F_OK) == 0 ? path : nil
    }

    /// Reads a configuration file and its drop-in files.
    package static func read(_ file: String) throws -> Files {
        var files = [mainFile: try TextFile(file).text]
        if let dropIns = ConfigurationFile.dropInDirectory(of: file), access(dropIns, F_OK) == 0 {
            for name in try FileManager.default.contentsOfDirectory(atPath: dropIns)
            where name.hasSuffix(".toml") {
                files["conf.d/\(name)"] = try TextFile("\(dropIns)/\(name)").text
            }
        }
        return files
    }

    /// Replaces the copy. A crash leaves a complete copy or none.
    package func save(_ files: Files) throws {
        if let file, (try? Self.read(file)) == files { return }
        let staging = directory + ".new"
        try Self.remove(staging)
        try DataDirectory(staging + "/conf.d").create()
        for (path, text) in files { try AtomicFile.write(Array(text.utf8), to: "\(staging)/\(path)") }
        try remove()
        try FileManager.default.moveItem(atPath: staging, toPath: directory)
    }

    package func remove() throws {
        // Without its main file, a partly removed copy is never used.
        if let file { try Self.remove(file) }
        try Self.remove(directory)
    }

    private static func remove(_ path: String) throws {
        if access(path, F_OK) == 0 { try FileManager.default.removeItem(atPath: path) }
    }
}
