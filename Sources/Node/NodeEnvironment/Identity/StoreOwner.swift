import Logging
import Support

/// The identity under which a node has stored its private content. It decides who may read that content.
package enum StoreOwner: Codable, Equatable, Sendable {
    /// The node's own configuration names all readers. That includes a cluster that the node has created.
    case machine
    case cluster(id: String)
    case site(id: String)
    /// - key: nil if the enrollment is corrupt.
    case client(key: String?)
    /// The record of the owner is damaged.
    case unknown

    /// Stands for the owner in the names of withheld references.
    var tag: String {
        let text =
            switch self {
            case .machine: "machine"
            case .cluster(let id): "cluster \(id)"
            case .site(let id): "site \(id)"
            case .client(let key): "client \(key ?? "")"
            case .unknown: "unknown"
            }
        return String(Digest(of: text.utf8).hex.prefix(16))
    }
}

/// The content of `store-owner.json` (Sources/Node/state-formats.md). All methods block.
package struct StoreOwnerRecord: Codable, Equatable, Sendable {
    /// Nil until the store is first used with this record.
    var owner: StoreOwner?
    /// The ID of the cluster that this node has created.
    var createdCluster: String?
    /// The owner that the node has kept in each cluster to which it has moved, by the cluster's ID.
    var movedClusters: [String: StoreOwner]?

    init(in folder: DataDirectory) {
        do {
            let saved = try Self.file(in: folder).read()
            owner = saved?.owner
            createdCluster = saved?.createdCluster
            movedClusters = saved?.movedClusters
        } catch {
            owner = .unknown
        }
    }

    /// Notes that the node creates a cluster, so that becoming its member does not count as a join.
    package static func noteCreation(ofCluster id: String, in folder: DataDirectory) throws {
        var record = StoreOwnerRecord(in: folder)
        record.createdCluster = id
        try record.save(in: folder)
    }

    /// Makes the store belong to the identity under which it is used next.
    package static func reset(in folder: DataDirectory) throws {
        var record = StoreOwnerRecord(in: folder)
        record.owner = nil
        try record.save(in: folder)
    }

    func save(in folder: DataDirectory) throws { try Self.file(in: folder).write(self) }

    private static func file(in folder: DataDirectory) -> MirroredFile<StoreOwnerRecord> {
        MirroredFile(folder.storeOwner, logger: Logger(label: "store") { _ in SwiftLogNoOpLogHandler() })
    }
}
