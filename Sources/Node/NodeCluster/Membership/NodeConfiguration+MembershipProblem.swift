import FoundationEssentials
import Glibc
import Gossip
import NodeConfig
import NodeEnvironment
import Problems
import Support

extension NodeConfiguration {
    /// Why the keys of `[cluster]` do not put this node into the intended cluster. Sites and pods report their own
    /// failures. Blocks.
    package var membershipProblem: Problem? {
        guard case .invitation(let file) = mode.cluster, mode.site == .absent else { return nil }
        let files = ClusterDirectory(DataDirectory(node.dataDirectory))
        // Another user cannot tell whether the node is a member.
        if Glibc.access(files.membership, F_OK) != 0, errno == EACCES { return nil }
        if files.isJoined { return file.flatMap { Self.problem(ofMember: files, tokenFile: $0) } }
        guard let file else {
            guard cluster.seeds.isEmpty else { return Problem(.clusterSeedsIgnored) }
            return cluster.copies > ClusterSettings.defaultCopies ? Problem(.clusterCopiesIgnored) : nil
        }
        do throws(CommandFailure) {
            switch try JoinTokenFile(file) {
            case .absent where !cluster.seeds.isEmpty: return Problem(.joinTokenAwaited, subject: file)
            case .cluster(let token): try token.checkDeadline(now: max(Date(), TrustedClock.build))
            case .absent, .site: break
            }
            return nil
        } catch {
            return Problem(.joinTokenUnusable, subject: file, ["reason": error.message])
        }
    }

    private static func problem(ofMember files: ClusterDirectory, tokenFile: String) -> Problem? {
        guard case .cluster(let token)? = try? JoinTokenFile(tokenFile),
            let own = try? ClusterMembership.read(files.membership), own.root != token.root
        else { return nil }
        return Problem(.joinTokenIgnored, subject: tokenFile)
    }
}
