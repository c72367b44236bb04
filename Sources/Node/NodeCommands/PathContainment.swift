import Glibc

/// Returns whether `path` is `directory` or below it, with links resolved. False if either does not exist.
package func isPath(_ path: String, inside directory: String) -> Bool {
    func components(_ path: String) -> [Substring]? {
        guard let resolved = realpath(path, nil) else { return nil }
        defer { free(resolved) }
        return String(cString: resolved).split(separator: "/")
    }
    guard let inner = components(path), let outer = components(directory) else { return false }
    return inner.starts(with: outer)
}
