import Glibc

/// The rules for the modes of private files, and the advice for a directory that is not writable.
package enum FilePermissions {
    /// Whether a file with this mode must not be used for a secret.
    package static func isExposed(_ mode: mode_t) -> Bool { mode & 0o007 != 0 }

    /// Makes an open file accessible only to its owner.
    /// - Returns: false if it has a wider mode that cannot be changed.
    package static func restrict(_ descriptor: Int32, mode: mode_t) -> Bool {
        mode & 0o077 == 0 || fchmod(descriptor, mode & 0o700) == 0
    }

    /// Describes an error in writing to `folder`.
    ///
    /// With `ProtectSystem=strict`, systemd makes everything except the service's own directory read-only.
    /// The system's error message does not distinguish that from a failed disk.
    package static func reason(_ error: Int32, writing folder: String) -> String {
        let reason = String(cString: strerror(error))
        guard error == EROFS else { return reason }
        return reason
            + " (under systemd: create \(folder) for the service's user, then run `systemctl edit edgenode` and add"
            + " `[Service] ReadWritePaths=\(folder)`)"
    }
}
