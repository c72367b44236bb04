import FeatureSettings
import GoModule

/// The repository that contains the modules below a path.
struct GitRepositoryLocation: Hashable, Sendable {
    /// The module path of the repository root.
    let root: String
    let remote: GitRemote
    /// A directory of the repository that is not part of module paths; empty if there is none.
    var folder = ""
    /// Whether the rest of a module path comes after `folder`. For a directory from a `go-import` tag, the go
    /// command uses the opposite order.
    var isFolderFirst = false
}

extension GitSource {
    /// Returns the repository of a module, if `url` is set. The repository root has as many elements of the
    /// module path as the matching pattern has.
    func location(of module: ModulePath) throws(GitRemoteError) -> GitRepositoryLocation? {
        guard let url, let pattern = modules.firstMatch(module) else { return nil }
        let count = pattern.text.split(separator: "/").count
        let root = module.text.split(separator: "/").prefix(count).joined(separator: "/")
        return GitRepositoryLocation(
            root: root, remote: try Self.remote(url, root: root), folder: folder, isFolderFirst: true)
    }
}
