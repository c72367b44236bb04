import Synchronization
import Upstream

/// Module proxies that also proxy a checksum database, for sites that cannot reach the database directly. The
/// go command tries them before the database itself (golang.org/ref/mod, "Checksum database").
final class SumDBProxies: Sendable {
    /// Each base URL includes the database's path on the proxy.
    private let upstreams: [Upstream]
    private let serving = Mutex<Upstream?>(nil)

    init(_ upstreams: [Upstream]) { self.upstreams = upstreams }

    var isEmpty: Bool { upstreams.isEmpty }

    /// Fetches `path` from the first proxy that supports the database. Returns nil if none does.
    func whole(_ path: String, limit: Int64, timeout: Duration?, _ pool: UpstreamPool)
        async throws(UpstreamFailure)
        -> (metadata: UpstreamMetadata, bytes: [UInt8])?
    {
        guard let relay = await first(pool) else { return nil }
        var request = UpstreamRequest(relay.base.appending(path), limit: limit)
        request.timeout = timeout
        request.restDeadline = pool.restDeadline
        request.failsFast = true
        do throws(UpstreamFailure) {
            return try await pool.withRetries { [request] () throws(UpstreamFailure) in
                try await pool.whole(request, from: relay)
            }
        } catch {
            // The next request looks for another proxy.
            if error.isNobodyThere { serving.withLock { if $0 == relay { $0 = nil } } }
            throw error
        }
    }

    private func first(_ pool: UpstreamPool) async -> Upstream? {
        if let known = serving.withLock({ $0 }) { return known }
        for upstream in upstreams {
            var request = UpstreamRequest(upstream.base.appending("supported"), limit: 64 << 10)
            request.failsFast = true
            guard (try? await pool.whole(request, from: upstream)) != nil else { continue }
            serving.withLock { $0 = upstream }
            return upstream
        }
        return nil
    }
}
