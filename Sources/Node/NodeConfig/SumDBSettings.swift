import FeatureSettings
import GoModule
import Upstream

/// One `[[sumdb]]` table: a Go checksum database.
package struct SumDBSettings: Sendable, Equatable {
    package var name: String
    /// The verifier key, `name+hash+base64`.
    package var key: String
    /// The base URL that `/lookup/...` and `/tile/...` are appended to.
    package var url: UpstreamURL
    /// The modules that this database covers.
    package var patterns: ModulePatterns
    /// Whether the node bypasses its parents for this database, because a custom URL is configured.
    package var hasOwnAddress = false

    /// The public checksum database of the Go project.
    package static let `public` = SumDBSettings(
        name: "sum.golang.org",
        key: "sum.golang.org+033de0ae+Ac4zctda0e5eza+HJyk9SxEdh+s3Ux18htTTAD8OuAn8",
        url: UpstreamOrigin(scheme: .https, host: "sum.golang.org").url,
        patterns: ModulePatterns(commaSeparated: "*"))

    /// The database as the module proxy uses it.
    package var database: SumDBConfiguration {
        get throws(SumDBConfigurationError) {
            try SumDBConfiguration(key: key, name: name, url: "\(url)", patterns: patterns)
        }
    }
}

extension SumDBSettings: RebuiltSection {
    package static let tableName = "sumdb"

    /// The listed databases replace the public one, which is the default if the file has no `sumdb` key.
    static func read(_ sections: [SectionReader]?) -> [SumDBSettings] {
        guard let sections else { return [.public] }
        let sumdbs = sections.compactMap { readSumDB($0) }
        var names: Set<String> = []
        for (section, database) in zip(sections, sumdbs) where !names.insert(database.name).inserted {
            section.refuse("name", "\"\(database.name)\" is listed twice; use one [[sumdb]] per database")
        }
        guard let last = sections.last, let known = try? ModulePath("golang.org/x/net"), !sumdbs.isEmpty,
            !sumdbs.contains(where: { $0.patterns.matches(known) })
        else { return sumdbs }
        last.warn(
            "patterns",
            "no [[sumdb]] covers public modules, so they are served unverified; add a [[sumdb]] for sum.golang.org"
        )
        return sumdbs
    }

    private static func readSumDB(_ section: SectionReader) -> SumDBSettings? {
        let written = section.read("name", .string, or: "")
        // Like the go command, treat this name as a mirror of the public database.
        let name = written == "sum.golang.google.cn" ? SumDBSettings.public.name : written
        let isPublic = name == SumDBSettings.public.name
        let key = section.read("key", .string, or: isPublic ? SumDBSettings.public.key : "")
        let url = section.read("url", .url, or: nil)
        let patterns = section.read("patterns", .patterns, or: SumDBSettings.public.patterns)
        section.finish()

        guard !name.isEmpty else {
            section.refuse("name", "is missing; use the part of the database's key before the first +")
            return nil
        }
        guard !key.isEmpty else {
            section.refuse(
                "key", "is missing; set it to the verifier key of \(name), in the form <name>+<hash>+<base64>"
            )
            return nil
        }
        guard let url = url ?? (try? UpstreamURL(parsing: "https://\(written)")) else {
            section.refuse("url", "is missing; it is required because the name is not a valid host")
            return nil
        }
        var settings = SumDBSettings(name: name, key: key, url: url, patterns: patterns)
        // A configuration installed by an earlier release lists the public URL, so it does not count as a custom one.
        settings.hasOwnAddress = section.has("url") && url != SumDBSettings.public.url
        do throws(SumDBConfigurationError) {
            _ = try settings.database
        } catch {
            section.refuse("key", "\(error)")
            return nil
        }
        return settings
    }

}
