import Glibc
import Support

/// Reads the files of a source. Only a file that does not exist is absent; any other failure is an error. Blocks.
package enum UserFile {
    /// Returns the file type (`S_IFMT`) at the end of any symbolic links, or nil if there is no such file.
    package static func type(of path: String) throws(CommandFailure) -> mode_t? {
        var status = stat()
        if stat(path, &status) == 0 { return status.st_mode & S_IFMT }
        let code = errno
        if [ENOENT, ENOTDIR, ENAMETOOLONG].contains(code) { return nil }
        throw CommandFailure(TextFileError.unreadable(path, code: code))
    }

    package static func exists(_ path: String) throws(CommandFailure) -> Bool { try type(of: path) != nil }

    package static func bytes(of path: String) throws(CommandFailure) -> [UInt8] {
        do throws(TextFileError) { return try TextFile(path).bytes } catch { throw CommandFailure(error) }
    }

    package static func text(of path: String) throws(CommandFailure) -> String {
        do throws(TextFileError) {
            let text = try TextFile(path).text
            // Text copied from a web page may contain no-break spaces, which no name does.
            return text.utf8.contains(0xa0) ? text.replacing("\u{a0}", with: " ") : text
        } catch { throw CommandFailure(error) }
    }
}
