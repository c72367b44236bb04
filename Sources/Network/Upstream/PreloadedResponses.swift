import Synchronization

/// Responses that an upstream has sent ahead of their requests. `UpstreamPool` returns them instead of using the
/// network, and does not count them as traffic.
package final class PreloadedResponses: Sendable {
    /// Returns nil if the request must go to the upstream.
    package typealias Source = @Sendable (UpstreamRequest) -> Result<UpstreamResponse, UpstreamFailure>?

    private let sources = Mutex<[UpstreamURL: Source]>([:])

    package func add(_ url: UpstreamURL, _ source: @escaping Source) { sources.withLock { $0[url] = source } }

    package func remove(_ url: UpstreamURL) { sources.withLock { $0[url] = nil } }

    func response(to request: UpstreamRequest) throws(UpstreamFailure) -> UpstreamResponse? {
        guard request.method == .get || request.method == .head, request.span == nil else { return nil }
        return try sources.withLock { $0[request.url] }?(request)?.get()
    }
}
