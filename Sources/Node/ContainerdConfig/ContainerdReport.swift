import FoundationEssentials
import Glibc
import Support

/// The result of configuring containerd. A pod's sidecar passes it to the node, whose user may not be allowed to read
/// containerd's configuration. All methods block.
package struct ContainerdReport: Sendable, Codable, Equatable {
    /// The sidecar renews the file's modification time much more often.
    private static let lifetime: TimeInterval = 30

    package var hostsDirectory: String
    /// The pause image, if containerd's configuration names one.
    package var sandboxImage: String?
    /// True if the distribution sets the pause image in a file that the sidecar does not see.
    package var hidesSandboxImage: Bool?
    /// The reasons why pulls bypass the node, each with its remedy.
    package var problems: [String] = []
    /// False until containerd can use the node for the first time. Nil if `configure-containerd` wrote the report once.
    package var isInService: Bool?

    /// The file that `CONTAINERD_REPORT` names, or nil if that variable is not set.
    package static let path: String? = getenv("CONTAINERD_REPORT").map { String(cString: $0) }

    package var summary: String { problems.joined(separator: ". Also, ") }

    package static func read(_ path: String) throws -> ContainerdReport {
        try JSONDecoder().decode(ContainerdReport.self, from: Data(TextFile(path).bytes))
    }

    package func write(to path: String) throws {
        try HostFiles.write(Array(try JSONEncoder().encode(self)), to: path)
    }

    /// Returns nil only if the report at `path` is current and has no problem. If the state of containerd's settings is
    /// not known, the text starts with "unknown".
    package static func currentProblem(in path: String) -> String? {
        let advice = "see the state and the log of the pod's container containerd"
        guard let report = try? read(path), let time = HostFiles.modificationTime(path) else {
            return "unknown, because there is no report in \(path); \(advice)"
        }
        guard report.isInService != nil else {
            let problem =
                report.problems.isEmpty
                ? HostsDirectory(report.hostsDirectory).missingMirrors() : report.summary
            return problem.map { "\($0). This version of the chart checks again only when the pod restarts" }
        }
        guard abs(Date.now.timeIntervalSince(time)) < lifetime else {
            return "unknown, because the sidecar has stopped reporting; \(advice)"
        }
        return report.problems.isEmpty ? nil : report.summary
    }
}
