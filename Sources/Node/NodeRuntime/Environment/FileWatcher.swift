import Glibc

/// Detects changed files and reports them once writing has stopped, because tools write a certificate and its
/// key one after the other.
package struct FileWatcher {
    /// Identifies one version of a file, following symbolic links. All fields are zero if the file does not
    /// exist.
    package struct Mark: Sendable, Equatable {
        var device: UInt64 = 0
        package var number: UInt64 = 0
        package var size: Int64 = 0
        package var seconds = 0
        var nanoseconds = 0
    }

    /// The state of each file when it was last used.
    private var used: [String: Mark] = [:]
    private var last: [String: Mark] = [:]

    package init() {}

    /// Returns the current state of each file. Blocks.
    package static func marks(of files: [String]) -> [String: Mark] {
        var marks: [String: Mark] = [:]
        for file in files {
            var status = stat()
            guard stat(file, &status) == 0 else {
                marks[file] = Mark()
                continue
            }
            marks[file] = Mark(
                device: UInt64(status.st_dev), number: UInt64(status.st_ino), size: Int64(status.st_size),
                seconds: status.st_ctim.tv_sec, nanoseconds: status.st_ctim.tv_nsec)
        }
        return marks
    }

    /// Records the state of files just before they are first read, so that a change before the next check is found.
    package mutating func add(_ marks: [String: Mark]) { used.merge(marks) { known, _ in known } }

    /// Has the files reported as changed once they exist.
    package mutating func markChanged(_ files: [String]) {
        for file in files { used[file] = Mark() }
    }

    /// Returns the files that changed since their last use but not since the last check, and marks them as
    /// used.
    package mutating func changed(_ marks: [String: Mark]) -> [String] {
        defer { last = marks }
        add(marks)
        guard marks == last else { return [] }
        let changed = marks.filter { used[$0.key] != $0.value }.keys.sorted()
        for file in changed { used[file] = marks[file] }
        return changed
    }
}
