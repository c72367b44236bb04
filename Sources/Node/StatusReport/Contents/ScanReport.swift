/// The cached modules that are vulnerable or outdated.
package struct ScanReport: Codable, Sendable {
    package struct Vulnerability: Codable, Sendable {
        package var id: String
        package var summary: String?
        package var fixed: String?

        package init(id: String, summary: String?, fixed: String?) {
            (self.id, self.summary, self.fixed) = (id, summary, fixed)
        }
    }

    package struct Module: Codable, Sendable {
        package var path: String
        package var version: String
        /// The newest release that the node knows, if that is newer.
        package var latest: String?
        /// Nil without a database.
        package var vulnerabilities: [Vulnerability]?

        package init(path: String, version: String, latest: String?, vulnerabilities: [Vulnerability]?) {
            (self.path, self.version, self.latest, self.vulnerabilities) = (
                path, version, latest, vulnerabilities
            )
        }
    }

    private enum CodingKeys: String, CodingKey {
        case databaseModified = "database_modified"
        case scanned, modules
    }

    package static let columns = ["module", "version", "latest", "vulnerability", "fixed in", "summary"]

    /// Nil without a database, in which case vulnerabilities are unknown.
    package var databaseModified: String?
    package var scanned = 0
    package var modules: [Module] = []

    package init(databaseModified: String?) { self.databaseModified = databaseModified }

    package var vulnerableCount: Int { modules.count { $0.vulnerabilities?.isEmpty == false } }

    /// One row for each vulnerability, and then one for each other module.
    package var rows: [[String]] {
        modules.flatMap { module in
            (module.vulnerabilities ?? []).map {
                [
                    module.path, module.version, module.latest ?? "", $0.id, $0.fixed ?? "no fix",
                    $0.summary ?? "",
                ]
            }
        }
            + modules.filter { $0.vulnerabilities?.isEmpty != false }.map {
                [$0.path, $0.version, $0.latest ?? "", $0.vulnerabilities == nil ? "unknown" : "", "", ""]
            }
    }

    package var summary: String {
        "cached versions: \(scanned), outdated: \(modules.count { $0.latest != nil }), vulnerable: "
            + (databaseModified.map { "\(vulnerableCount), by the database of \($0.prefix(10))" }
                ?? "unknown, because the node has no database; see vulndb.enabled")
    }
}
