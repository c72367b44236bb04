import Glibc
import Support

/// A private file that root writes for the node.
enum NodeFile {
    /// Gives the file the owner of the data directory. That user controls the directory, so no link in it is followed. Blocks.
    static func write(_ bytes: [UInt8], to path: String, in dataDirectory: String) throws {
        let file = try AtomicFile(path)
        var directory = stat()
        var code = bytes.withUnsafeBytes { writeAll($0, to: file.descriptor) }
        if code == 0, geteuid() == 0, stat(dataDirectory, &directory) == 0 {
            code = fchown(file.descriptor, directory.st_uid, directory.st_gid) == 0 ? 0 : errno
        }
        guard code == 0 else { throw MachineRoot.failure("written", path, code) }
        try file.commit()
    }
}
