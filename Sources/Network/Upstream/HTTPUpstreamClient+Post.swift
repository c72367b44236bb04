import AsyncHTTPClient
import NIOCore
import NIOHTTP1

extension HTTPUpstreamClient {
    /// Sends one POST request with the node's CAs and proxies. It adds no upstream credentials, follows no redirect
    /// and ignores the response body. Errors name only the host and port of the URL.
    /// - Parameter timeout: the time allowed until the response headers arrive.
    /// - Returns: the status of the response.
    package func post(
        _ body: [UInt8], to url: UpstreamURL, headers: [(String, String)], timeout: Duration
    ) async throws(UpstreamFailure) -> Int {
        var request = HTTPClientRequest(url: url.description)
        (request.method, request.body) = (.POST, .bytes(body))
        request.headers = HTTPHeaders(headers + [("User-Agent", configuration.userAgent)])
        let deadline = NIODeadline.now() + TimeAmount(timeout)
        do {
            let response =
                if let way = proxied.proxyClient(to: url.origin) {
                    try await way.execute(request, to: url, deadline: deadline)
                } else {
                    try await direct.execute(request, deadline: deadline)
                }
            // Releasing the response closes its connection if the body is incomplete.
            return Int(response.status.code)
        } catch {
            var configuration = configuration
            configuration.firstByteTimeout = timeout
            throw UpstreamFailure(
                error, upstream: url.origin.authority, phase: .waiting, configuration: configuration)
        }
    }
}
