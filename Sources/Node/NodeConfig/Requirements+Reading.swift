import FeatureSettings
import Sigstore

import struct FoundationEssentials.Date

extension Requirements {
    /// Returns nil if the `[[policy]]` table requires nothing.
    init?(_ section: SectionReader, hasDatabase: Bool) {
        self.init()
        keyFiles = section.read("signed_by_keys", .paths, or: [])
        for table in section.list("signed_by") {
            identities.append(
                SignerIdentity(
                    issuer: table.read("issuer", .string, or: ""),
                    identity: table.read("identity", .string, or: ""),
                    sourceRepository: table.read("source_repository", .string, or: "").nilIfEmpty))
            table.finish()
            let source = identities.last?.sourceRepository ?? ""
            if table.has("source_repository"), !source.contains("://"), !source.hasPrefix("*") {
                table.refuse("source_repository", "must be a URL, such as \"https://github.com/corp/*\"")
            }
            for key in ["issuer", "identity"] where !table.has(key) {
                table.refuse(key, "is missing; a keyless signer needs both issuer and identity")
            }
        }
        trustedRootFile = section.read("trusted_root_file", .path, or: nil)
        let age = section.read("minimum_age", .duration(.seconds(1)...Duration.decade), or: .zero)
        minimumAge = age > .zero ? age : nil
        deniesVulnerable = section.read("deny_vulnerable", .flag, or: false)
        for (id, node) in section.pairs("except", such: "{ GO-2026-0001 = \"2027-01-31\" }") {
            if case .string(let day) = node.value, day.count == 10,
                let start = try? Date(day + "T00:00:00Z", strategy: .iso8601),
                start.ISO8601Format().hasPrefix(day)
            {
                exceptions[id] = Int(start.timeIntervalSince1970) + 86_400
            } else {
                section.report(
                    node, "except",
                    "\(id): specify the exception's last day in quotes, such as \"2027-01-31\"")
            }
        }
        allowsWithoutDatabase = section.read("allow_without_database", .flag, or: false)
        isReportOnly = section.read("report_only", .flag, or: false)

        func refuse(_ keys: [String], _ reason: String) {
            for key in keys where section.has(key) { section.refuse(key, reason) }
        }
        if identities.isEmpty != (trustedRootFile == nil) {
            section.refuse("trusted_root_file", "and signed_by are needed together")
        }
        if !files.isEmpty {
            refuse(
                ["tag", "digest", "module", "version"],
                "cannot be combined with signatures, which apply to whole repositories")
        }
        if deniesVulnerable {
            refuse(
                ["registry", "repository", "tag", "digest"],
                "cannot be combined with deny_vulnerable, which applies to modules")
            if !hasDatabase { section.refuse("deny_vulnerable", "needs vulndb.enabled = true") }
        } else {
            refuse(["except", "allow_without_database"], "applies only with deny_vulnerable = true")
        }
        guard !files.isEmpty || minimumAge != nil || deniesVulnerable else {
            refuse(["report_only"], "applies only to signatures, minimum_age and deny_vulnerable")
            return nil
        }
        refuse(["action", "webhook", "reason"], "cannot be combined with a requirement; use two rules")
    }
}
