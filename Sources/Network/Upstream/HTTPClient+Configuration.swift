import AsyncHTTPClient
import NIOSSL

extension HTTPClient.Configuration {
    /// The settings that all HTTP clients share. The client follows no redirects, decompresses nothing, uses
    /// no proxy and does not retry connections.
    package static func base(
        tls: TLSConfiguration, connectionsPerHost: Int = 8, timeout: Timeout = Timeout()
    ) -> Self {
        var configuration = Self(
            tlsConfiguration: tls, redirectConfiguration: .disallow, timeout: timeout,
            decompression: .disabled)
        configuration.connectionPool.concurrentHTTP1ConnectionsPerHostSoftLimit = connectionsPerHost
        // A refused connection is a definite result; retrying until the deadline would hide it.
        configuration.connectionPool.retryConnectionEstablishment = false
        // The default tracer records nothing, but parses each URL again.
        configuration.tracing.tracer = nil
        return configuration
    }
}
