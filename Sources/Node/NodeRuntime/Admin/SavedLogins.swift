import FoundationEssentials
import Glibc
import Identity
import NodeConfig
import Support

/// The logins of this user, in `logins.json` beside the user's configuration file.
package struct SavedLogins {
    /// By `host:port`.
    package var grants: [String: LoginGrant]
    private let path: String

    package init() throws(CommandFailure) {
        guard let file = ConfigurationFile.userFile() else {
            throw CommandFailure(.noInput, "HOME is not set")
        }
        path = file.dropLast("cluster.toml".count) + "logins.json"
        grants =
            (try? JSONDecoder().decode([String: LoginGrant].self, from: Data(TextFile(path).text.utf8)))
            ?? [:]
    }

    /// The logins that have not expired.
    package var current: [String: LoginGrant] { grants.filter { $0.value.expires > time(nil) } }

    package func save() throws {
        try FileManager.default.createDirectory(
            at: URL(filePath: path).deletingLastPathComponent(), withIntermediateDirectories: true)
        try AtomicFile.write(try JSONEncoder().encode(current), to: path)
    }
}
