import AsyncHTTPClient
import NIOCore

/// Two connection pools that differ only in their connect timeout, which AsyncHTTPClient cannot vary by
/// request. The second one is used only while the round trip is too long for the first.
struct ConnectionPools: Sendable {
    /// The factor by which the connect timeout is longer on a slow link.
    static let slowFactor = 6

    private let normal: HTTPClient
    private let slow: HTTPClient

    init(group: any EventLoopGroup, configuration: HTTPClient.Configuration) {
        normal = HTTPClient(eventLoopGroupProvider: .shared(group), configuration: configuration)
        var configuration = configuration
        configuration.timeout.connect = configuration.timeout.connect.map { $0 * Self.slowFactor }
        slow = HTTPClient(eventLoopGroupProvider: .shared(group), configuration: configuration)
    }

    func execute(
        _ message: HTTPClientRequest, deadline: NIODeadline, isSlow: Bool = false
    ) async throws -> HTTPClientResponse {
        try await (isSlow ? slow : normal).execute(message, deadline: deadline)
    }

    func shutdown() async throws {
        try await normal.shutdown()
        try await slow.shutdown()
    }
}
