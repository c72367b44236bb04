import Glibc
import Support

/// The complete new content of a file, which is on the disk but not yet in place. All methods block.
struct StagedFile {
    private let path: String
    private let location: String
    private let bytes: [UInt8]
    private let file: AtomicFile

    /// Creates the directories and a temporary file with the owner and mode of the present one. A symbolic link stays,
    /// and its target is replaced.
    init(_ bytes: [UInt8], for path: String, in root: MachineRoot, isSecret: Bool = false)
        throws(SettingsError)
    {
        for directory in root.missingDirectories(above: path) {
            let location = root.locate(directory)
            // A user's settings are private, and the umask must not hide the system's.
            let mode: mode_t =
                directory.hasSuffix("/.config") && !directory.hasPrefix("/etc/") ? 0o700 : 0o755
            guard mkdir(location, mode) == 0, chmod(location, mode) == 0 else {
                throw MachineRoot.failure("created", directory)
            }
        }
        self.path = path
        self.bytes = bytes
        location = root.locate(path)
        do { file = try AtomicFile(location, temporarySuffix: MachineRoot.temporarySuffix) } catch {
            throw MachineRoot.failure("written", path, error.code)
        }
        let descriptor = file.descriptor
        let code = bytes.withUnsafeBytes { writeAll($0, to: descriptor) }
        guard code == 0 else { throw MachineRoot.failure("written", path, code) }
        let present = root.status(of: path)
        if let present, fchown(descriptor, present.st_uid, present.st_gid) != 0 {
            throw MachineRoot.failure("written with its owner", path)
        }
        let mode = isSecret ? 0o600 : present?.st_mode ?? 0o644
        guard fchmod(descriptor, mode & 0o7777) == 0, fsync(descriptor) == 0 else {
            throw MachineRoot.failure("written", path)
        }
    }

    func commit() throws(SettingsError) {
        do { try file.commit() } catch {
            guard error.code == EBUSY else { throw MachineRoot.failure("written", path, error.code) }
            try overwrite()
        }
    }

    /// A mount point cannot be renamed.
    private func overwrite() throws(SettingsError) {
        let descriptor = open(location, O_WRONLY | O_CLOEXEC | O_NOFOLLOW)
        guard descriptor >= 0 else { throw MachineRoot.failure("written", path) }
        defer { close(descriptor) }
        let code = bytes.withUnsafeBytes { writeAll($0, to: descriptor) }
        guard code == 0 else { throw MachineRoot.failure("written", path, code) }
        guard ftruncate(descriptor, off_t(bytes.count)) == 0, fsync(descriptor) == 0 else {
            throw MachineRoot.failure("written", path)
        }
    }

    /// Removes a file durably, so that it cannot return after its record is gone.
    static func remove(_ path: String, in root: MachineRoot) throws(SettingsError) {
        guard unlink(root.locate(path)) == 0 || errno == ENOENT else {
            throw MachineRoot.failure("removed", path)
        }
        let directory = open(root.locate(MachineRoot.directory(of: path)), O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard directory >= 0 else { return }
        fsync(directory)
        close(directory)
    }
}
