import AutoTLS
import Certificates
import FleetModel
import Glibc
import Gossip
import NodeConfig
import NodeEnvironment
import Support

extension SiteEnrollment {
    var isRemoved: Bool { profile.hasRemoved(key) }

    var secret: ClusterSecret {
        get throws {
            guard let secret = try ClusterSecret(bytes: Base64URL.decode(profile.secret) ?? []) else {
                throw CommandFailure(.badData, "the site's profile has an invalid secret")
            }
            return secret
        }
    }

    /// Saves the enrollment, unless the node could not start with it. See `IdentityFiles.save`. Blocks.
    @discardableResult
    func save(in data: DataDirectory, isRefresh: Bool = false) throws -> Bool {
        try validate()
        _ = try secret
        guard try IdentityFiles(data).save(self, isRefresh: isRefresh) else { return false }
        try writeDerivedFiles(Files(dataDirectory: data.path))
        return true
    }

    fileprivate func writeDerivedFiles(_ files: Files) throws {
        let cluster = Base64URL.encode(try secret.keyedHash("edgenode site cluster v1", [], count: 32))
        for (path, text) in [
            (files.login, login), (files.clusterSecret, cluster), (files.authority, authority),
        ] {
            guard let text, (try? TextFile(path).text) != text else { continue }
            // A corrupt inode can look like a directory, which no rename replaces.
            rmdir(path)
            try StateFile(path).write(text.utf8)
        }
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

    /// Updates the files that are derived from the enrollment, including the node's certificate. Blocks.
    /// - Parameter extendingAuthority: whether the CA may be replaced by one that permits more names.
    package func installSiteFiles(extendingAuthority: Bool = false) throws {
        guard let enrollment else { return }
        try enrollment.writeDerivedFiles(SiteEnrollment.Files(dataDirectory: node.dataDirectory))
        try tlsDirectory.installSiteAuthority(
            secret: try enrollment.secret, names: siteHosts, extending: extendingAuthority)
        guard let issued = enrollment.certificate else {
            try tlsDirectory.useSharedAuthority(for: ownHosts)
            return try tlsDirectory.issueAdditionalCertificate(for: headOfficeHosts)
        }
        try tlsDirectory.useHeadOfficeCertificate(issued.certificate, root: issued.authority)
        try tlsDirectory.useAdditionalCertificate(
            enrollment.additionalCertificate.map { $0.certificate + $0.authority })
    }
}
