import FoundationEssentials
import Glibc

/// Writes and removes the files of one user, or of the system, and clears up after them.
struct FileWriting: UserJob {
    struct File: Codable {
        let path: String
        /// Nil if the file does not exist.
        let current: Data?
        let wanted: Data?
    }

    static let name = "write"

    var files: [File] = []
    /// The files beside which an interrupted run may have left a temporary one.
    var recordedPaths: [String] = []
    /// The directories that edgenode has created.
    var directories: [String] = []

    /// - Returns: the errors, by the path of the file.
    func perform(in root: MachineRoot, as account: Account) -> [String: SettingsError] {
        perform(in: root, staged: [:])
    }

    /// - Parameter staged: the files whose new content is on the disk already.
    func perform(in root: MachineRoot, staged: [String: StagedFile]) -> [String: SettingsError] {
        var errors: [String: SettingsError] = [:]
        for file in files {
            do throws(SettingsError) { try commit(file, staged: staged[file.path], in: root) } catch {
                errors[file.path] = error
            }
        }
        for path in recordedPaths { unlink(root.locate(path) + MachineRoot.temporarySuffix) }
        // An empty directory would hide containerd's `_default`.
        for directory in directories.sorted(by: >) { rmdir(root.locate(directory)) }
        return errors
    }

    private func commit(_ file: File, staged: StagedFile?, in root: MachineRoot) throws(SettingsError) {
        guard try root.read(file.path) == file.current.map({ Array($0) }) else {
            throw SettingsError.conflict(at: file.path)
        }
        guard let wanted = file.wanted else { return try StagedFile.remove(file.path, in: root) }
        if let staged { return try staged.commit() }
        try StagedFile(Array(wanted), for: file.path, in: root).commit()
    }
}
