import FoundationEssentials
import Glibc
import Gossip
import NodeConfig
import NodeEnvironment
import Support

/// Why the keys of `[cluster]` do not put this node into the intended cluster.
package struct MembershipNotice: Sendable, Equatable, CustomStringConvertible {
    package let text: String
    package let remedy: String
    /// False if the node may well be set up correctly, as when its token has yet to be delivered.
    package let isProblem: Bool

    package var description: String { "\(text); \(remedy)" }

    static let copiesWithoutCluster = MembershipNotice(
        text: "cluster.copies has no effect, because this node is not a member of a cluster",
        remedy: "create one with `edgenode cluster init --start`, or remove the key", isProblem: false)

    static func failedJoin(with file: String, _ reason: String) -> MembershipNotice {
        MembershipNotice(
            text: "this node cannot join with the token in \(file): \(reason)",
            remedy: "it joins as soon as the file has a usable token", isProblem: true)
    }
}

extension NodeConfiguration {
    /// Nil if there is nothing to report. Sites and pods report their own failures. Blocks.
    package var membershipNotice: MembershipNotice? {
        guard case .invitation(let file) = mode.cluster, !mode.isEnrolled else { return nil }
        let files = ClusterDirectory(DataDirectory(node.dataDirectory))
        // Another user cannot tell whether the node is a member.
        if Glibc.access(files.membership, F_OK) != 0, errno == EACCES { return nil }
        if files.isJoined { return file.flatMap { Self.notice(ofMember: files, tokenFile: $0) } }
        guard let file else {
            guard !cluster.seeds.isEmpty else {
                return cluster.copies > ClusterSettings.defaultCopies ? .copiesWithoutCluster : nil
            }
            return MembershipNotice(
                text: "cluster.seeds has no effect, because this node is not a member of a cluster",
                remedy:
                    "run `edgenode cluster init --start` on one machine and the command that it prints on the "
                    + "others, set cluster.join_token_file, or remove the seeds",
                isProblem: true)
        }
        do throws(CommandFailure) {
            switch try JoinTokenFile(file) {
            case .absent where !cluster.seeds.isEmpty:
                return MembershipNotice(
                    text: "cluster.seeds has no effect yet, because the token file \(file) does not exist",
                    remedy: "copy it from another machine; for a new cluster, run on one machine: "
                        + "edgenode cluster init --token-file \(ShellText.argument(file))",
                    isProblem: false)
            case .cluster(let token): try token.checkDeadline(now: max(Date(), TrustedClock.build))
            case .absent, .site: break
            }
            return nil
        } catch {
            return .failedJoin(with: file, error.message)
        }
    }

    private static func notice(ofMember files: ClusterDirectory, tokenFile: String) -> MembershipNotice? {
        guard case .cluster(let token)? = try? JoinTokenFile(tokenFile),
            let own = try? ClusterMembership.read(files.membership), own.root != token.root
        else { return nil }
        return MembershipNotice(
            text: "the token in \(tokenFile) has no effect, because this node is in another cluster",
            remedy: "to join the token's cluster, stop the node, move \(files.path) away, and start it",
            isProblem: false)
    }
}
