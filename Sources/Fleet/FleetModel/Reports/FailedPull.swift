import FleetProblems
import Problems
import Support

/// An image or module that clients of a node have recently failed to pull.
package struct FailedPull: Codable, Sendable, Equatable {
    /// The most entries that a report has.
    package static let countLimit = 3
    /// In bytes.
    package static let nameLimit = 160
    /// In bytes. Releases 0.5.0 and later accept a reason of this length.
    package static let reasonLimit = RolloutProgress.detailLimit

    /// For example, `quay.io/team/exporter:1`.
    package var name: String
    package var reason: String
    /// The number of clients whose last attempt has failed.
    package var clients: Int
    /// One of `ProblemCatalog.failedPulls`, or a code of a later release. Nil from release 0.5.0.
    package var code: String?
    /// For content outside the site's scope, the content pattern that names its repository or module.
    package var pattern: String?
    /// Nil until `worded(for:)` has added it, and if the code is unknown. Reports do not carry it.
    package var remedy: String?

    package init(name: String, reason: String, clients: Int, code: String? = nil, pattern: String? = nil) {
        self.name = name
        self.reason = reason
        self.clients = clients
        self.code = code
        self.pattern = pattern
    }

    /// The reason and the remedy.
    package var explanation: String { remedy.map { "\(reason); \($0)" } ?? reason }

    /// For example, `2 clients failed to pull quay.io/team/exporter:1: the registry is unreachable; ...`.
    package var summary: String { "\(pluralize(clients, "client")) failed to pull \(name): \(explanation)" }

    /// Returns the failure with the catalog's remedy.
    /// - Parameter node: the enrolled node that has seen it. Nil selects the remedy for the node's own machine.
    package func worded(for node: Problem.SiteNode?) -> FailedPull {
        guard let code else { return withoutAdvice }
        guard ProblemCatalog.failedPulls.codes.contains(where: { $0.name == code }) else { return self }
        var worded = self
        if let pattern, !Self.isPlainName(pattern) { worded.pattern = nil }
        var facts = ["reason": reason]
        facts["pattern"] = worded.pattern
        let problem = Problem(reported: code, severity: .warning, subject: name, facts: facts).worded(
            for: node)
        worded.reason = problem.text
        worded.remedy = problem.remedy
        return worded
    }

    /// Replaces the name and the reason, which can name content too.
    package func hiding(behind placeholder: String) -> FailedPull {
        FailedPull(name: "(hidden)", reason: placeholder, clients: clients, code: code)
    }

    /// Whether a pattern names a repository or a module literally, without wildcards or a regular expression.
    private static func isPlainName(_ pattern: String) -> Bool {
        let parts = pattern.split(separator: "/", omittingEmptySubsequences: false)
        let isImage = parts.count >= 3 && parts[0] == "oci"
        let isModule = parts.count >= 2 && parts[0] == "go"
        guard isImage || isModule, !parts.contains(where: \.isEmpty), !parts[1].hasPrefix("re:") else {
            return false
        }
        return pattern.utf8.allSatisfy(isNameByte)
    }

    /// Whether the name of a repository, a tag or a module may contain a byte.
    package static func isNameByte(_ byte: UInt8) -> Bool {
        switch byte {
        case 0x30...0x39, 0x41...0x5a, 0x61...0x7a: true
        default: "/._-:~".utf8.contains(byte)
        }
    }

    static func write(_ entries: [FailedPull]?, to writer: inout WireWriter, detailLimit: Int) {
        let written = entries?.prefix(countLimit)
        writer.writeOptional(written.map { Int64($0.count) })
        for entry in written ?? [] {
            writer.writeTruncated(entry.name, limit: min(nameLimit, detailLimit))
            writer.writeText(entry.reason.shortened(toBytes: min(reasonLimit, detailLimit)))
            writer.writeOptional(Int64(entry.clients))
        }
    }

    /// Accepts more entries than this release writes. Returns nil if the node does not know.
    static func read(from reader: inout WireReader) throws(WireError) -> [FailedPull]? {
        guard let count = try reader.readOptional() else { return nil }
        guard count <= 16 else { throw .malformed("the report has too many failed pulls") }
        var entries: [FailedPull] = []
        for _ in 0..<count {
            let name = try reader.readTruncated() ?? ""
            let reason = try reader.readTruncated() ?? ""
            let clients = Int(try reader.readOptional() ?? 0)
            entries.append(
                FailedPull(name: name.printableASCII, reason: reason.printableASCII, clients: clients))
        }
        return entries
    }
}
