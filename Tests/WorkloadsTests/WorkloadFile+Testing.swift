import Support

@testable import Workloads

extension WorkloadFile {
    /// Reads a text whose directory has no other files.
    /// - Throws: all failures, one on each line.
    init(_ text: String, variables: [String: String] = [:]) throws(CommandFailure) {
        guard let kind = Self.kind(of: text) else { throw CommandFailure(.badData, "not a workload") }
        self.init(text, kind: kind, named: "file", at: "/nonexistent/file", environment: variables)
        guard failures.isEmpty else {
            throw CommandFailure(.badData, failures.map(\.message).joined(separator: "\n"))
        }
    }
}
