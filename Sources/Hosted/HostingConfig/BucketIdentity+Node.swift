import BucketStore
import FoundationEssentials
import Gossip
import NodeCluster
import NodeConfig
import NodeEnvironment
import Support

extension BucketIdentity {
    /// Returns the identity of the node in a data directory, or nil if it has no bucket. A missing key is created.
    ///
    /// A node whose cluster files are unreadable runs alone, so it does not act as its cluster.
    package static func load(_ configuration: NodeConfiguration, from folder: DataDirectory) throws
        -> BucketIdentity?
    {
        guard configuration.bucket.location != nil else { return nil }
        let key = try folder.loadOrCreateKey().id
        let node = "node-" + Base64URL.encode(key.bytes)
        var cluster: ClusterID?
        switch configuration.mode.cluster {
        case .invitation, .kubernetes:
            cluster = (try? ClusterMembership.read(ClusterDirectory(folder).membership)).flatMap {
                $0.certificate.node == key ? $0.certificate.cluster : nil
            }
        case .memberList(let list), .site(let list, _, _):
            guard list.members.contains(where: { $0.key == key }) else { break }
            cluster = (try? ClusterDirectory.readSecret(list.secretFile)).map {
                ClusterID(staticListWith: $0)
            }
        }
        return cluster.map { BucketIdentity("cluster-\($0)", formerNames: [node]) } ?? BucketIdentity(node)
    }

    /// Returns the identity that the node will have once a restore has installed `files`, which is its last step.
    package static func load(_ configuration: NodeConfiguration, restoring files: [String: [UInt8]]) throws
        -> BucketIdentity?
    {
        let folder = DataDirectory(configuration.node.dataDirectory)
        let staging = DataDirectory(folder.path + "/restored-identity")
        try staging.create()
        defer { try? FileManager.default.removeItem(atPath: staging.path) }
        _ = try NodeFiles(folder: staging).installIdentity(
            from: files.filter { [NodeFiles.key, NodeFiles.membership].contains($0.key) })
        var identity = try load(configuration, from: staging)
        // The key that is replaced may have claimed a new bucket.
        if let replaced = try? IdentityFiles(folder).loadKey() {
            identity?.formerNames.append("node-" + Base64URL.encode(replaced.id.bytes))
        }
        return identity
    }
}
