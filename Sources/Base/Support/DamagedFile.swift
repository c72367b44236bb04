import Glibc

/// Moves corrupt files aside so that they can be replaced, and keeps them for manual recovery.
public enum DamagedFile {
    /// The maximum number of copies kept per file name. Beyond that, the last copy is overwritten.
    private static let limit = 9

    /// Renames the file at `path` to `<path>.damaged`, or to `<path>.damaged.2` and so on.
    /// - Returns: The new path, or nil if the file cannot be renamed.
    public static func setAside(_ path: String) -> String? {
        for number in 1...limit {
            let location = path + ".damaged" + (number == 1 ? "" : ".\(number)")
            if number < limit, access(location, F_OK) == 0 { continue }
            return rename(path, location) == 0 ? location : nil
        }
        return nil
    }
}
