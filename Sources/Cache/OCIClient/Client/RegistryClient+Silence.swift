import OCI
import Support
import Upstream

/// Whether the servers of a repository's registry have stopped responding.
extension RegistryClient {
    /// The first request during an outage of a client node's site waits this long, in case the outage has just ended.
    private static let siteRetrial = Duration.milliseconds(350)

    /// Always false on a client node, where only a request finds out that its site is back.
    package func isSilent(_ registry: RegistryHost) -> Bool {
        guard direct == nil, let upstreams = connection(registry)?.upstreams, !upstreams.isEmpty else {
            return false
        }
        return pool.areSilent(upstreams)
    }

    /// Returns when one of the servers has last ended a silence.
    package func lastRecovery(of repository: Repository) -> ContinuousClock.Instant? {
        pool.lastRecovery(
            of: (directConnection(repository) ?? connection(repository.registry))?.upstreams ?? [])
    }

    /// Returns once the servers are silent, for a client that has been waiting since `start`. On a client node, no node
    /// of its site may answer either.
    /// - Throws: if the task is cancelled.
    package func waitForSilence(of repository: Repository, since start: ContinuousClock.Instant) async throws
    {
        guard let direct else {
            return try await pool.waitForSilence(
                of: connection(repository.registry)?.upstreams ?? [], since: start)
        }
        repeat {
            try await direct.site.waitUntilDown()
            try await pool.waitForSilence(
                of: directConnection(repository)?.upstreams ?? [],
                since: max(start, pool.clock.now - .seconds(1)))
            try await pool.clock.sleep(until: start + Self.siteRetrial, tolerance: nil)
        } while !direct.site.isDown()
    }
}

extension RegistryConnection {
    var upstreams: [Upstream] { endpoints.map(\.upstream) }
}
