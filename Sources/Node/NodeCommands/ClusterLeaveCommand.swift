import ArgumentParser
import Glibc
import NodeCluster
import NodeEnvironment
import Support

struct ClusterLeaveCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "leave", abstract: "Leave the cluster.",
        discussion: """
            Stop the node first. Its cluster files are moved aside, and it keeps its key and its content. It then runs \
            alone, or can join a cluster with a new token.
            """)

    @OptionGroup var options: ConfigurationOptions

    func run() throws {
        let context = try ClusterCommandContext(options)
        let mode = context.configuration.mode.cluster
        let files = context.folder
        let data = DataDirectory(context.configuration.node.dataDirectory)
        guard mode.list == nil, mode.tokenFile == nil else {
            throw CommandFailure(
                .configuration,
                "the configuration makes this node a member; first remove \(mode.list == nil ? "cluster.join_token_file" : "the [[cluster.member]] tables")"
            )
        }
        guard files.isJoined || access(files.rootKey, F_OK) == 0 else {
            return Terminal.show("this node is not in a cluster")
        }
        guard !data.isInUse else {
            throw CommandFailure(
                .unavailable, "the node is running; stop it first, which also tells the other members")
        }
        let (serial, hasRoot) = (
            try? ClusterMembership.read(files.membership).certificate.serial, access(files.rootKey, F_OK) == 0
        )
        try files.discardMove()
        let aside = try files.moveAside()
        Terminal.show("left the cluster; to undo that, move \(aside) back to \(files.path)")
        if hasRoot {
            Terminal.show(
                "\(aside)/root.key is the cluster's root key, which cannot be recreated: copy it to a safe place"
            )
        }
        if let serial {
            Terminal.show(
                "to end the membership for good, run where the root key is: edgenode cluster revoke \(serial.sharedUntil == nil ? "\(serial)" : "\(context.admission.key.id)")"
            )
        }
        let tls = context.configuration.tlsDirectory
        if tls.hasCertificate, !tls.isIssuer {
            Terminal.show(
                "this node still trusts the cluster's CA, and its TLS certificate is no longer renewed; "
                    + "for a CA of its own, remove \(tls.path) and run edgenode tls init")
        }
        if context.configuration.hostsContent {
            Terminal.show(
                "hosted content that only this node has is now unavailable to the others; check edgenode status there"
            )
        }
    }
}
