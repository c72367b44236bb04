import Foundation
import Synchronization

/// Tells the test runner about a node that dies of a signal which no test sent. See "Crashes" in Tests/README.md.
final class CrashWatch: Sendable {
    private static let variable = "CRASH_REPORT_FILE"
    private static let file = ProcessInfo.processInfo.environment[variable]

    private let isNode: Bool
    private let expected = Mutex<Set<Int32>>([])

    init(command: [String]) { isNode = command.contains(NodeProcess.program) }

    /// Adds the variable with which the program gives its backtrace to the test runner.
    static func reporting(_ environment: [String: String]) -> [String: String] {
        var result = environment
        result[variable] = environment[variable] ?? file
        return result
    }

    /// Call this before sending the signal.
    func expect(_ signal: Int32) { expected.withLock { _ = $0.insert(signal) } }

    func died(of signal: Int32) {
        guard isNode, !expected.withLock({ $0.contains(signal) }) else { return }
        let message = "a node died of signal \(signal), which no test sent\n"
        guard let file = Self.file, let stream = fopen(file, "ae") else { fatalError(message) }
        fputs(message, stream)
        fclose(stream)
    }
}
