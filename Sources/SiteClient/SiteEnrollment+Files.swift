import AutoTLS
import Certificates
import Gossip
import NodeConfig
import NodeEnvironment
import SiteInventory
import Support

extension SiteEnrollment {
    fileprivate var secret: ClusterSecret {
        get throws {
            guard let secret = try ClusterSecret(bytes: Base64URL.decode(profile.secret) ?? []) else {
                throw CommandFailure(.badData, "the site's profile has an invalid secret")
            }
            return secret
        }
    }

    /// Saves the enrollment, unless the node could not start with it. Blocks.
    func save(in data: DataDirectory) throws {
        try validate()
        let files = Files(dataDirectory: data.path)
        try writeDerivedFiles(files)
        try StateFile(files.enrollment).write(try JSONCoding.encode(self))
    }

    fileprivate func writeDerivedFiles(_ files: Files) throws {
        let cluster = Base64URL.encode(try secret.keyedHash("edgenode site cluster v1", [], count: 32))
        for (path, text) in [
            (files.login, login), (files.clusterSecret, cluster), (files.authority, authority),
        ] {
            guard let text, (try? TextFile(path).text) != text else { continue }
            try StateFile(path).write(text.utf8)
        }
    }
}

extension NodeConfiguration {
    /// Updates the files that are derived from the enrollment, including the node's certificate. Blocks.
    /// - Parameter extendingAuthority: whether the CA may be replaced by one that permits more names.
    package func installSiteFiles(extendingAuthority: Bool = false) throws {
        guard let enrollment else { return }
        try enrollment.writeDerivedFiles(SiteEnrollment.Files(dataDirectory: node.dataDirectory))
        try tlsDirectory.installSiteAuthority(
            secret: try enrollment.secret, names: siteHosts, extending: extendingAuthority)
        guard let issued = enrollment.certificate else {
            return try tlsDirectory.useSharedAuthority(for: ownHosts)
        }
        try tlsDirectory.useHeadOfficeCertificate(issued.certificate, root: issued.authority)
    }
}
