import NodeConfig
import Support

/// The result of a retention run, or of a dry run.
package struct RetentionReport: Codable, Sendable, Equatable {
    package struct Entry: Codable, Sendable, Equatable {
        package var name: String
        package var reason: String

        package init(_ name: String, reason: String) { (self.name, self.reason) = (name, reason) }
    }

    /// The number of deletions that a report lists.
    package static let listLimit = 10_000

    /// The first `listLimit` deleted tags and manifests.
    package var deleted: [Entry] = []
    package var tags = 0
    package var manifests = 0
    /// The total size of the manifests and blobs that their repositories no longer need.
    package var bytes: Int64 = 0
    /// The repositories in which deletions were due but could not be made.
    package var skipped: [Entry] = []
    /// In a dry run, the repositories whose deletions would wait for confirmation.
    package var unconfirmed: [Entry]?

    package init() {}
}

extension RetentionReport {
    package var totals: String {
        "\(pluralize(tags, "tag")) and \(pluralize(manifests, "manifest")) (\(ByteSize.rounded(bytes)))"
    }

    /// One line for each reason why repositories were skipped.
    package var warnings: [String] {
        Dictionary(grouping: skipped, by: \.reason).map { reason, entries in
            let others = entries.count > 1 ? " and \(entries.count - 1) more" : ""
            return "retention skipped \(entries[0].name)\(others): \(reason)"
        }.sorted()
    }
}
