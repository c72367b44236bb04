import FoundationEssentials
import Glibc
import Problems
import Support

/// The result of configuring containerd. A pod's sidecar passes it to the node, whose user may not be allowed to read
/// containerd's configuration. All methods block.
package struct ContainerdReport: Sendable, Codable, Equatable {
    /// A problem without its wording.
    private struct Entry: Sendable, Codable, Equatable {
        let code: String
        let subject: String
        let facts: [String: String]
    }

    /// The sidecar renews the file's modification time much more often.
    private static let lifetime: TimeInterval = 30

    package var hostsDirectory: String
    /// The pause image, if containerd's configuration names one.
    package var sandboxImage: String?
    /// True if the distribution sets the pause image in a file that the sidecar does not see.
    package var hidesSandboxImage: Bool?
    /// The errors and warnings, each with its remedy. Nodes of release 0.5.0 and earlier read only these.
    package private(set) var problems: [String] = []
    /// One entry for each of `problems`. Nil if there are none, and in the reports of release 0.5.0 and earlier.
    private var codes: [Entry]?
    /// False until containerd can use the node for the first time. Nil if `configure-containerd` wrote the report once.
    package var isInService: Bool?

    /// The file that `CONTAINERD_REPORT` names, or nil if that variable is not set.
    package static let path: String? = getenv("CONTAINERD_REPORT").map { String(cString: $0) }

    init(hostsDirectory: String) { self.hostsDirectory = hostsDirectory }

    package var summary: String { problems.joined(separator: ". Also, ") }

    mutating func add(_ found: [Problem]) {
        for problem in found where !problems.contains(problem.description) {
            problems.append(problem.description)
            codes =
                (codes ?? []) + [Entry(code: problem.code, subject: problem.subject, facts: problem.facts)]
        }
    }

    /// A problem whose code is missing or unknown is from a sidecar of another release, and keeps that sidecar's words.
    var reportedProblems: [Problem] {
        problems.enumerated().map { index, text in
            guard let entry = codes?.dropFirst(index).first, let code = ProblemCatalog.code(named: entry.code)
            else { return Problem(.containerdUnclassified, subject: "\(index + 1)", ["reason": text]) }
            return Problem(
                code: code.name, severity: code.severity, subject: entry.subject, facts: entry.facts)
        }
    }

    package static func read(_ path: String) throws -> ContainerdReport {
        try JSONDecoder().decode(ContainerdReport.self, from: Data(TextFile(path).bytes))
    }

    package func write(to path: String) throws {
        try HostFiles.write(Array(try JSONEncoder().encode(self)), to: path)
    }

    /// The result is empty only if the report at `path` is current and has no problem.
    package static func currentProblems(in path: String) -> [Problem] {
        guard let report = try? read(path), let time = HostFiles.modificationTime(path) else {
            return [Problem(.containerdUnreported, subject: path)]
        }
        guard report.isInService != nil else {
            let problems =
                report.problems.isEmpty
                ? HostsDirectory(report.hostsDirectory).missingMirrors() : report.reportedProblems
            return problems.isEmpty ? [] : problems + [Problem(.containerdCheckedOnce)]
        }
        guard abs(Date.now.timeIntervalSince(time)) < lifetime else {
            return [Problem(.containerdReportStale)]
        }
        return report.reportedProblems
    }
}
