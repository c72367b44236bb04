import Glibc
import NodeEnvironment
import NodeTrust
import Support

/// The content of `cluster.join_token_file`.
enum JoinTokenFile {
    /// A machine may start before its cluster has been created.
    case absent
    /// A site token needs the head office, so `EnrollmentWatcher` uses it after the node has started.
    case site
    case cluster(ClusterToken)

    /// Blocks.
    init(_ path: String) throws(CommandFailure) {
        guard access(path, F_OK) == 0 || errno != ENOENT else {
            self = .absent
            return
        }
        let text = try NodeSecrets.joinToken(in: path)
        self =
            PastedToken.contains(SiteToken.prefix, in: text)
            ? .site : .cluster(try ClusterToken(parsing: text))
    }
}
