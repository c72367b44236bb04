import FeatureSettings
import Logging
import Support
import Upstream

/// The health of the Git servers, which tells a slow fetch from a dead link.
final class GitServers: Sendable {
    /// Fails only if a server sends nothing. git may take another route, and reports all other failures itself.
    private struct ProbeTransport: UpstreamTransport {
        /// A failure that takes longer counts as silence, as that of a name lookup without a link does.
        private static let quickFailure = Duration.seconds(2)

        let http: any UpstreamTransport

        func directAddress(of origin: UpstreamOrigin) async -> NetworkAddress? {
            await http.directAddress(of: origin)
        }

        func get(_ request: UpstreamRequest) async throws(UpstreamFailure) -> UpstreamResponse {
            let origin = request.url.origin
            let start = ContinuousClock.now
            var isAnswered = false
            if origin.scheme == .https {
                isAnswered =
                    (try? await http.probe(Upstream(base: request.url), reportingTo: request.connection))
                    != nil
            } else if let address = await http.directAddress(of: origin) {
                isAnswered = await http.answersHandshake(at: address, port: origin.port)
            }
            guard isAnswered || .now - start < Self.quickFailure else {
                throw .timeout(upstream: origin.authority, phase: .connecting, after: .now - start)
            }
            return UpstreamResponse(metadata: UpstreamMetadata(), body: MemoryBody([]))
        }
    }

    private let pool: UpstreamPool

    init(http: any UpstreamTransport, logger: Logger) {
        pool = UpstreamPool(
            transport: ProbeTransport(http: http), metrics: UpstreamMetricsFamily(), logger: logger)
    }

    /// Returns the result of `fetch`, unless the remote's server falls silent first. The fetch then continues.
    func unlessSilent<Value: Sendable>(
        _ remote: GitRemote, _ fetch: @escaping @Sendable () async throws(GitFailure) -> Value
    ) async throws(GitFailure) -> Value {
        guard let server = remote.upstream else { return try await fetch() }
        let result = OneShot<Result<Value, GitFailure>>()
        Task {
            do throws(GitFailure) {
                let value = try await fetch()
                pool.recordAnswer(of: server)
                result.fulfil(.success(value))
            } catch {
                switch error {
                case .refused, .notFound: pool.recordAnswer(of: server)
                case .unreachable, .slow, .unable, .damaged: break
                }
                result.fulfil(.failure(error))
            }
        }
        let watching = Task {
            let start = ContinuousClock.now
            if !pool.areSilent([server]) {
                // git reports no progress, so a connection of the node's own shows how far the server is.
                try await Task.sleep(for: .milliseconds(250))
                pool.connectAhead(to: server)
            }
            try await pool.waitForSilence(of: [server], since: start)
            result.fulfil(.failure(.slow("\(remote.server) has stopped responding")))
        }
        defer { watching.cancel() }
        guard let outcome = try? await result.value() else { throw .slow("\(remote) is still being fetched") }
        return try outcome.get()
    }
}

extension GitRemote {
    /// The server to probe, with the scheme `git` for SSH. Nil for a local repository.
    fileprivate var upstream: Upstream? {
        guard scheme != .file,
            let url = try? UpstreamURL(parsing: "https" + server.dropFirst(scheme.rawValue.count))
        else { return nil }
        guard scheme == .ssh else { return Upstream(base: url) }
        let port = server.hasSuffix(":\(url.origin.port)") ? url.origin.port : 22
        let origin = UpstreamOrigin(scheme: .git, host: url.origin.host, port: port)
        return Upstream(base: UpstreamURL(origin: origin, path: "/"))
    }
}
