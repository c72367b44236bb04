import FoundationEssentials
import Glibc
import Logging
import Support

/// The file that tells commands how to reach a running node. It contains the control address and a token that
/// proves that the caller can read the node's files. It exists in the data directory, with mode 0600, while
/// the node runs.
package struct RunFile: Codable, Sendable, Equatable {
    package var version: String
    package var process: Int32
    /// The base URL of the node's control port, on loopback. Commands prefer the `ControlSocket`.
    package var control: String
    /// The URLs at which clients on this machine reach the HTTP server.
    package var front: [String]
    package var token: String

    /// Returns a token of 256 random bits.
    package static func newToken() -> String {
        Hex.encode((0..<32).map { _ in UInt8.random(in: .min ... .max) })
    }

    /// Writes the file, replacing one that a crash left behind.
    package func write(to path: String) throws(CommandFailure) {
        do { try replace(path) } catch {
            // A stale file is useless to commands, and removing it may free the only space on the disk.
            unlink(path)
            try replace(path)
        }
    }

    /// Retries the write until it succeeds or the task is cancelled.
    package func write(to path: String, every pause: Duration, logger: Logger) async {
        await PeriodicTask.run(after: pause) {
            guard (try? write(to: path)) != nil else { return pause }
            logger.notice(
                "wrote the run file (the node's admin address and token); edgenode commands can reach the node again"
            )
            return nil
        }
    }

    private func replace(_ path: String) throws(CommandFailure) {
        let encoder = JSONEncoder(formatting: [.sortedKeys, .withoutEscapingSlashes])
        let data: Data
        do { data = try encoder.encode(self) } catch {
            throw CommandFailure(.cannotCreate, "cannot write \(path): \(error)")
        }
        // Runners and a rollback at the site must reach a node that has restarted on a full disk.
        do { try StateFile(path, usesReserve: true).write(data) } catch {
            throw CommandFailure(.cannotCreate, "\(error)")
        }
    }

    /// Reads the file at `path`. Returns nil if it does not exist.
    /// - Throws: `CommandFailure.noPermission` if it belongs to another user.
    package static func read(from path: String) throws(CommandFailure) -> RunFile? {
        guard access(path, R_OK) == 0 else {
            if errno == ENOENT || errno == ENOTDIR { return nil }
            throw CommandFailure(
                .noPermission,
                "cannot read \(path): run this command with sudo, or as the user that runs the node")
        }
        guard let data = FileManager.default.contents(atPath: path) else { return nil }
        // A power loss can leave the file empty or zero-filled.
        if data.allSatisfy({ $0 == 0 }) { return nil }
        guard let file = try? JSONDecoder().decode(RunFile.self, from: data) else {
            throw CommandFailure(
                .badData, "cannot parse \(path); check whether the running node is a different version")
        }
        return file
    }

    /// Removes the file if it still belongs to this process.
    package func remove(from path: String) {
        guard let current = try? RunFile.read(from: path), current == self else { return }
        unlink(path)
    }
}
