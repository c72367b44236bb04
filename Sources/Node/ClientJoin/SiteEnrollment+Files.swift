import AutoTLS
import Certificates
import Glibc
import Gossip
import NodeConfig
import NodeEnvironment
import Support

extension SiteEnrollment {
    package var secret: ClusterSecret {
        get throws {
            guard let secret = try ClusterSecret(bytes: Base64URL.decode(profile.secret) ?? []) else {
                throw CommandFailure(.badData, "the site's profile has an invalid secret")
            }
            return secret
        }
    }

    /// Blocks.
    package func writeDerivedFiles(_ files: Files) throws {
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
