import Glibc
import NodeCluster
import NodeEnvironment
import Support

/// Token files, such as `cluster.join_token_file`. They belong to the node's user, although only root may be able to write
/// to their directory.
extension ClusterToken {
    /// Returns nil if the file cannot be read.
    package static func text(inFile path: String) -> String? {
        ProcessUser.asRoot { try? TextFile(path, limit: 1 << 20).text }
    }

    package func write(to path: String) throws(CommandFailure) {
        let (user, group) = (geteuid(), getegid())
        try ProcessUser.asRoot { () throws(CommandFailure) in
            try PrivateFile.write(Array((text + "\n").utf8), to: path)
            _ = lchown(path, user, group)
        }
    }
}
