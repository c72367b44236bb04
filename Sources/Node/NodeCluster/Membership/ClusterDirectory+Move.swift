import FoundationEssentials
import Glibc
import Logging
import Support

/// The files of a move to another cluster (Sources/Node/identity.md). All methods block.
extension ClusterDirectory {
    /// The files of the cluster to which the node moves when it is not running. They are complete once it `isJoined`.
    package var next: ClusterDirectory { ClusterDirectory(data, name: "next-cluster") }

    /// Gives the directory a new name, which it returns. No node may be running.
    package func moveAside() throws(CommandFailure) -> String {
        var template = Array("\(data.path)/left-cluster-XXXXXX".utf8CString)
        guard
            let aside = template.withUnsafeMutableBufferPointer({
                $0.baseAddress.flatMap { mkdtemp($0) }.map { String(cString: $0) }
            }),
            rename(path, aside) == 0
        else {
            throw CommandFailure(.cannotCreate, "cannot move \(path): \(ErrorMessage.system(errno))")
        }
        return aside
    }

    /// Replaces the directory with `next`, if that is complete. An interrupted call can be repeated. No node may be running.
    package func finishMove() throws(CommandFailure) {
        guard next.isJoined else { return }
        if access(path, F_OK) == 0 { _ = try moveAside() }
        guard rename(next.path, path) == 0 else {
            throw CommandFailure(.cannotCreate, "cannot move \(next.path): \(ErrorMessage.system(errno))")
        }
    }

    /// The same at the start of a node, which goes on after a failure.
    package func finishMove(logger: Logger) {
        guard next.isJoined else { return }
        do throws(CommandFailure) {
            try finishMove()
            logger.notice("moved to the new cluster")
        } catch {
            logger.error("failed to move to the new cluster; the next start tries again: \(error)")
        }
    }

    /// Removes the files of a move that has not taken place.
    package func discardMove() throws(CommandFailure) {
        guard access(next.path, F_OK) == 0 else { return }
        // The rest is not used without this file.
        unlink(next.membership)
        do { try FileManager.default.removeItem(atPath: next.path) } catch {
            throw CommandFailure(.cannotCreate, "cannot remove \(next.path): \(error)")
        }
    }
}
