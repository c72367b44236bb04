import ArgumentParser
import Glibc
import NodeConfig
import NodeEnvironment
import NodeRuntime

extension ConfigurationOptions {
    /// Returns the URL of the user's saved login if this machine has no node of its own, as in CI. A node that is
    /// merely stopped counts, so that a site's local rollback never goes to the head office.
    package func loginURL() throws -> String? {
        guard config == nil, let hosts = (try? SavedLogins())?.current.keys.sorted(), let host = hosts.first,
            let configuration = try? ConfigurationFile.load(nil).parsed.configuration,
            !DataDirectory(configuration.node.dataDirectory).hasNode
        else { return nil }
        guard hosts.count == 1 else {
            throw ValidationError(
                "you have several logins; specify --url with one of: "
                    + hosts.map { "https://" + $0 }.joined(separator: ", "))
        }
        Terminal.printError("using https://\(host)")
        return "https://" + host
    }
}

extension DataDirectory {
    fileprivate var hasNode: Bool {
        if access(store, F_OK) == 0 { return true }
        var status = stat()
        guard errno == EACCES else { return false }
        guard stat(path, &status) == 0 else { return true }
        // The package creates an empty directory that other users cannot list. Its link count shows whether it has
        // subdirectories. On btrfs that count is always 1, and an empty directory has the size 0.
        return status.st_nlink != 2 && status.st_size != 0
    }
}
