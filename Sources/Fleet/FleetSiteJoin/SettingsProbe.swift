import Bandwidth
import ClientJoin
import NodeConfig
import NodeEnvironment
import Support

/// Checks that a configuration reaches the head office over a new connection.
package enum SettingsProbe {
    /// - Throws: why the last of three attempts has failed.
    package static func run(_ candidate: NodeConfiguration, within timeout: Duration, link: LinkBytes)
        async throws
    {
        if let nodes = SiteNodes(candidate, link: link) {
            _ = try await nodes.currentEnrollment()
            return
        }
        guard let enrollment = candidate.enrollment else { return }
        let client = try await StateFile.onThread { try HeadOfficeClient(candidate, link: link) }
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask {
                for _ in 0..<2 {
                    if (try? await client.profile(for: enrollment)) != nil { return }
                    try await Task.sleep(for: timeout / 20)
                }
                _ = try await client.profile(for: enrollment)
            }
            group.addTask {
                try await Task.sleep(for: timeout)
                throw CommandFailure(
                    .unavailable, "cannot reach the head office within \(DurationText.text(timeout))")
            }
            defer { group.cancelAll() }
            _ = try await group.next()
        }
    }
}
