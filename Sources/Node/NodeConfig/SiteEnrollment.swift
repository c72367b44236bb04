import Glibc
import NodeTrust
import Problems
import Support

/// What a node saves when it joins a site (Sources/Fleet/state-formats.md). The other files in `site/` are derived from
/// it.
package struct SiteEnrollment: Codable, Sendable, Equatable {
    /// The paths in `site/` of a data directory.
    package struct Files: Sendable {
        package let directory: String

        package init(dataDirectory: String) { directory = dataDirectory + "/site" }

        package var enrollment: String { directory + "/enrollment.json" }
        package var login: String { directory + "/login.token" }
        package var authority: String { directory + "/head-office.crt" }
        package var clusterSecret: String { directory + "/cluster.secret" }
        /// The node key that the last join replaced.
        package var previousKey: String { directory + "/previous.key" }

        /// The new node key of a join, until it has replaced the current one.
        package func pendingKey(id: String) -> String { "\(directory)/pending-\(id).key" }
    }

    private static let currentVersion = 1

    private var version = SiteEnrollment.currentVersion
    /// Identifies the token and the machine, so that a repeated `edgenode join` is recognized.
    package var id: String
    /// The node's public key.
    package var key: String
    /// The bearer token for the head office.
    package var login: String
    /// The head office's built-in CA, as PEM.
    package var authority: String?
    /// A working URL that the profile does not list, from the token or from an earlier profile.
    package var url: String?
    package var profile: SiteProfile
    /// The node's certificate from the head office. Nil if the site's nodes issue their own.
    package var certificate: SiteCertificate?
    /// A certificate with the head office's names that the CA of `certificate` does not permit, and the reissued CA.
    package var additionalCertificate: SiteCertificate?
    /// The machine that has joined, which tells a clone from the original. Nil if it has no permanent ID, or if it
    /// joined with release 0.4.0.
    package var machine: MachineIdentity?
    package var proxy: SavedProxy?

    package init(id: String, key: String, login: String, profile: SiteProfile) {
        (self.id, self.key, self.login, self.profile) = (id, key, login, profile)
    }

    /// The URLs of the head office, in the order in which they are tried.
    package var parents: [String] { [url].compactMap(\.self) + profile.parents.filter { $0 != url } }

    /// Compares the enrollment's file with its copy. Blocks.
    package static func file(in dataDirectory: String, copy: [UInt8]?) -> RecoverableFile {
        RecoverableFile(Files(dataDirectory: dataDirectory).enrollment, copy: copy) { bytes in
            guard let found = try? JSONCoding.decode(SiteEnrollment.self, from: bytes) else { return false }
            return found.version == currentVersion && (try? found.validate()) != nil
        }
    }

    /// Returns nil if the node has not joined a site, or if this user may not enter its data directory. A damaged
    /// enrollment is read from its copy. Blocks.
    package static func read(in dataDirectory: String) throws(ConfigurationError) -> SiteEnrollment? {
        guard access(dataDirectory, X_OK) == 0 else { return nil }
        let file = Files(dataDirectory: dataDirectory).enrollment
        let record = IdentityRecord.read(from: IdentityRecord.path(in: dataDirectory, isEnrolled: true))
        let checked = record?.enrollment.flatMap { Self.file(in: dataDirectory, copy: $0).bytes }
        var problem = "was written by a later release; upgrade this node"
        do {
            let bytes = try checked ?? StateFile(file).read()
            // A join or `edgenode leave` that was interrupted can leave this behind.
            if bytes == ClientEnrollment.downgradeGuard { return nil }
            let found = try bytes.map { try JSONCoding.decode(SiteEnrollment.self, from: $0) }
            if found?.version ?? currentVersion == currentVersion { return found }
        } catch let error as TextFileError {
            problem = error.reason
        } catch {
            throw corruption(in: dataDirectory)
        }
        throw ConfigurationError(file: file, issues: [ConfigurationIssue(.document, key: "", problem)])
    }

    /// Like `read`, but an enrollment that yields invalid settings counts as corrupt too.
    static func readValid(in dataDirectory: String, sections: SectionList) throws(ConfigurationError)
        -> SiteEnrollment?
    {
        let found = try read(in: dataDirectory)
        do { try found?.validate(sections: sections) } catch { throw corruption(in: dataDirectory) }
        return found
    }

    /// Throws if no node could start with the settings of this enrollment.
    package func validate(sections: SectionList = .installed) throws(ConfigurationError) {
        let environment = ["HOME": "/", "EDGENODE_NODE_LISTEN": "127.0.0.1:0"]
        _ = try NodeConfiguration.parse(
            "", environment: environment, sections: sections, enrollment: { _ in self })
    }

    static func corruption(in dataDirectory: String) -> ConfigurationError {
        let file = Files(dataDirectory: dataDirectory).enrollment
        return ConfigurationError(Problem(.enrollmentCorrupt, subject: file))
    }
}
