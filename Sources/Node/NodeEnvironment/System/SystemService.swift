import Glibc
import NodeConfig
import Support

/// The systemd unit of the package.
package enum SystemService {
    private static let unit = "edgenode.service"
    private static let runnerTemplate = "edgenode-run@.service"

    package static var isActive: Bool { systemctl("is-active") }
    package static var isEnabled: Bool { systemctl("is-enabled") }

    /// Whether `file` is the system-wide configuration file, and systemd has the unit.
    package static func manages(_ file: String?) -> Bool {
        file == ConfigurationFile.systemWide && access("/run/systemd/system", F_OK) == 0 && systemctl("cat")
    }

    /// Enables the service and starts it. Blocks until the node is ready.
    /// - Parameters:
    ///   - file: the configuration file that the command uses.
    ///   - restarts: whether to restart the service if it is running.
    /// - Returns: false, with nothing changed, unless systemd `manages` the node.
    package static func start(for file: String?, restarts: Bool = true) throws(CommandFailure) -> Bool {
        guard manages(file) else { return false }
        // Earlier failures may have reached the unit's start limit.
        _ = systemctl("reset-failed")
        for verb in ["enable", restarts ? "restart" : "start"] where !systemctl(verb) {
            throw CommandFailure(
                .unavailable,
                "the settings are saved, but `systemctl \(verb) edgenode` failed; run it with sudo, "
                    + "and see: journalctl -u edgenode")
        }
        return true
    }

    /// Enables the service, and starts it with the enrollment that the command has just saved.
    ///
    /// A running node notices the enrollment too, restarts itself and puts the site's settings on trial. Stopping it
    /// says nothing about those settings, so the next start must not go back from them.
    package static func restart(for file: String?, afterJoining data: DataDirectory) throws(CommandFailure) {
        guard manages(file) else { return }
        if systemctl("stop") {
            var saved = SavedSettings.read(in: data.path)
            if saved.failure?.reason == SavedSettings.Failure.interrupted {
                saved.failure = nil
                // If this fails, the node tries the settings again later.
                try? SavedSettings.file(in: data.path).write(JSONCoding.encode(saved))
            }
        }
        _ = try start(for: file)
    }

    /// Stops the service and disables it. Blocks until the node has stopped.
    /// - Returns: false, with nothing changed, unless systemd `manages` the node.
    package static func stop(for file: String?) throws(CommandFailure) -> Bool {
        guard manages(file) else { return false }
        for verb in ["stop", "disable"] where !systemctl(verb) {
            throw CommandFailure(.unavailable, "`systemctl \(verb) edgenode` failed; run it with sudo")
        }
        return true
    }

    /// Disables the units of all runners. Each running one ends by itself, so that no program is cut off halfway.
    /// - Returns: whether one was enabled.
    package static func disableRunners(for file: String?) throws(CommandFailure) -> Bool {
        guard manages(file), systemctl("is-enabled", runnerTemplate) else { return false }
        guard systemctl("disable", runnerTemplate) else {
            throw CommandFailure(
                .unavailable, "`systemctl disable \(runnerTemplate)` failed; run it with sudo")
        }
        return true
    }

    private static func systemctl(_ verb: String, _ unit: String = SystemService.unit) -> Bool {
        let arguments = ["systemctl", "--no-ask-password", verb, unit].map { $0.withCString { strdup($0) } }
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer {
            posix_spawn_file_actions_destroy(&actions)
            for argument in arguments { free(argument) }
        }
        for stream in STDIN_FILENO...STDERR_FILENO {
            posix_spawn_file_actions_addopen(&actions, stream, "/dev/null", O_RDWR, 0)
        }
        var (child, status): (pid_t, Int32) = (0, -1)
        let error = ProcessUser.asRoot {
            posix_spawnp(&child, "systemctl", &actions, nil, arguments + [nil], [nil])
        }
        guard error == 0 else { return false }
        while waitpid(child, &status, 0) < 0, errno == EINTR {}
        return status == 0
    }
}
