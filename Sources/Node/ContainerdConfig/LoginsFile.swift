import Access
import FoundationEssentials
import Logging
import Support

/// The file in which the sidecar passes containerd's logins to the node. It is on the pod's memory volume, whose group
/// is the node's.
package struct LoginsFile: Sendable {
    /// The file next to `CONTAINERD_REPORT`, or nil if that variable is not set.
    package static let current: LoginsFile? = ContainerdReport.path.map { report in
        LoginsFile(directory: report.lastIndex(of: "/").map { String(report[..<$0]) } ?? ".")
    }

    private let path: String

    init(directory: String) { path = directory + "/logins.json" }

    /// Writes the file unless it has these logins. Blocks.
    func write(_ logins: [ContainerdLogin]) throws {
        if logins.isEmpty { return try HostFiles.remove(path) }
        guard (try? StateFile(path).read([ContainerdLogin].self)) != logins else { return }
        try HostFiles.write(Array(try JSONEncoder().encode(logins)), to: path, mode: 0o640)
    }

    /// Keeps `logins` equal to the file until the task is cancelled. An unreadable file has no logins.
    package func follow(_ logins: ContainerdLogins, logger: Logger, onChange: @Sendable () async -> Void)
        async
    {
        var hasFailed = false
        await PeriodicTask.run(every: .seconds(1)) {
            var current: [ContainerdLogin] = []
            do {
                current = try await StateFile(path).load([ContainerdLogin].self) ?? []
                hasFailed = false
            } catch {
                if Task.isCancelled { return }
                // The error may quote the file.
                if !hasFailed {
                    logger.error("failed to read containerd's logins from \(path); restart this pod")
                }
                hasFailed = true
            }
            guard logins.replace(with: current) else { return }
            let servers = Set(current.map(\.server)).sorted().joined(separator: ", ")
            logger.notice("containerd's registry logins changed", metadata: ["servers": "\(servers)"])
            await onChange()
        }
    }
}
