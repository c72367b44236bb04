import Glibc
import Problems
import Support

/// The problems of the last `configure` or `update`, which root leaves in the data directory for the node to report
/// (Sources/Node/state-formats.md). The file exists while the machine's clients are configured.
package struct SetupResult: Codable, Equatable, Sendable {
    struct Entry: Codable, Equatable, Sendable {
        let problem: Problem
        /// A daemon's file. The problem ends when that no longer has the stamp.
        let until: String?
        let stamp: String?
        /// The problem also ends with this process.
        let process: pid_t?

        /// The node may not see other users' processes in `/proc`, but the error of a signal 0 shows whether one exists.
        fileprivate var hasProcessEnded: Bool { process.map { kill($0, 0) != 0 && errno == ESRCH } ?? false }

        init(_ problem: Problem, until: String? = nil, stamp: String? = nil, process: pid_t? = nil) {
            self.problem = problem
            self.until = until
            self.stamp = stamp
            self.process = process
        }
    }

    package static let fileName = "setup-result.json"

    var entries: [Entry]

    /// Returns nil if the clients are not configured. Blocks.
    package static func read(from dataDirectory: String) throws -> SetupResult? {
        try StateFile("\(dataDirectory)/\(fileName)").read(SetupResult.self)
    }

    /// Returns the problems that have not ended by themselves. Blocks.
    package func currentProblems() throws -> [Problem] {
        let root = try MachineRoot("/")
        return entries.filter { $0.until.map(root.stamp) == $0.stamp && !$0.hasProcessEnded }.map(\.problem)
    }

    /// Blocks.
    func write(to dataDirectory: String) throws {
        try NodeFile.write(
            JSONCoding.encode(self), to: "\(dataDirectory)/\(Self.fileName)", in: dataDirectory)
    }

    static func remove(from dataDirectory: String) {
        unlink("\(dataDirectory)/\(fileName)")
        unlink("\(dataDirectory)/\(SetupFacts.fileName)")
    }
}
