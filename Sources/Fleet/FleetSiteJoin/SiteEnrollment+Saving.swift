import ClientJoin
import FleetModel
import NodeConfig
import NodeEnvironment
import NodeTrust
import Support

extension SiteEnrollment {
    var isRemoved: Bool { profile.hasRemoved(key) }

    /// Saves the enrollment, unless the node could not start with it. See `IdentityFiles.save`. Blocks.
    @discardableResult
    func save(in data: DataDirectory, isRefresh: Bool = false) throws -> Bool {
        try validate()
        _ = try secret
        guard try IdentityFiles(data).save(self, isRefresh: isRefresh) else { return false }
        try writeDerivedFiles(Files(dataDirectory: data.path))
        return true
    }
}

extension NodeConfiguration {
    /// Saves parts of a neighbor's profile, until the head office is reachable again. The signers and the settings
    /// never come from a neighbor. Blocks.
    package func saveProfile(ofNeighbor profile: NeighborState.Profile) throws {
        let data = DataDirectory(node.dataDirectory)
        guard var saved = try SiteEnrollment.read(in: data.path), saved.login == enrollment?.login else {
            return
        }
        guard profile.nodes.contains(where: { $0.key == saved.key }) else {
            throw CommandFailure(.badData, "the neighbor's profile does not list this node")
        }
        saved.profile.site.labels = profile.labels
        saved.profile.site.timeZone = profile.timeZone
        saved.profile.site.nodes = profile.nodes
        try saved.save(in: data, isRefresh: true)
    }
}
