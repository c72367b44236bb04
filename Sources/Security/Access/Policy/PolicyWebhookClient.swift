import AsyncHTTPClient
import Logging
import NIOCore
import NIOHTTP1
import NIOSSL
import Support
import Upstream

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder
import class FoundationEssentials.JSONEncoder

/// Sends POST requests to the configured webhooks. It follows no redirects and uses no proxy.
final class PolicyWebhookClient: Sendable {
    /// The maximum response size, in bytes.
    static let answerLimit = 64 << 10
    private static let connections = 16

    private let client: HTTPClient

    /// - Parameter certificateAuthorities: PEM files of CAs trusted in addition to the system's.
    /// - Throws: `UpstreamClientError` if one of the files is unusable.
    init(group: any EventLoopGroup, certificateAuthorities: [String]) throws(UpstreamClientError) {
        var configuration = HTTPClient.Configuration.base(
            tls: try HTTPUpstreamClient.tls(certificateAuthorities), connectionsPerHost: Self.connections)
        configuration.httpVersion = .http1Only
        client = HTTPClient(eventLoopGroupProvider: .shared(group), configuration: configuration)
    }

    func shutdown() async throws { try await client.shutdown() }

    func ask(
        _ webhook: PolicyWebhook, about subject: PolicySubject
    ) async throws(PolicyWebhookFailure) -> PolicyVerdict {
        let (status, body) = try await post(webhook, subject)
        guard status == 200 else { throw PolicyWebhookFailure("unexpected status \(status)") }
        do {
            let advice = try JSONDecoder().decode(
                PolicyWebhookResponse.self, from: Data(body.readableBytesView))
            return advice.allow ? .allow : .deny(reason: advice.shownReason)
        } catch {
            throw PolicyWebhookFailure("the response is not {\"allow\": true or false, \"reason\": \"...\"}")
        }
    }

    private func post(
        _ webhook: PolicyWebhook, _ subject: PolicySubject
    ) async throws(PolicyWebhookFailure) -> (UInt, ByteBuffer) {
        do {
            var request = HTTPClientRequest(url: webhook.url.description)
            request.method = .POST
            request.headers.add(name: "Content-Type", value: "application/json")
            request.headers.add(name: "Accept", value: "application/json")
            request.headers.add(name: "User-Agent", value: "edgenode")
            if let token = webhook.token {
                request.headers.add(name: "Authorization", value: "Bearer \(token)")
            }
            request.body = .bytes(try JSONCoding.encode(PolicyWebhookRequest(subject)))
            return try await answer(to: request, within: webhook.timeout)
        } catch let error as HTTPClientError where Self.isTimeout(error) {
            throw PolicyWebhookFailure("no response within \(webhook.timeout)")
        } catch is NIOTooManyBytesError {
            throw PolicyWebhookFailure("the response is larger than \(Self.answerLimit) bytes")
        } catch {
            throw PolicyWebhookFailure("connection failed: \(TLSFailure.words(error) ?? "\(error)")")
        }
    }

    /// Applies one timeout to the whole exchange. The HTTP client's own timeouts end at the response head or
    /// restart with each part.
    private func answer(
        to request: HTTPClientRequest, within timeout: Duration
    ) async throws -> (UInt, ByteBuffer) {
        try await withThrowingTaskGroup(of: (UInt, ByteBuffer).self) { group in
            group.addTask {
                let response = try await self.client.execute(request, timeout: TimeAmount(timeout))
                return (response.status.code, try await response.body.collect(upTo: Self.answerLimit))
            }
            group.addTask {
                try await Task.sleep(for: timeout)
                throw HTTPClientError.deadlineExceeded
            }
            defer { group.cancelAll() }
            guard let first = try await group.next() else { throw HTTPClientError.deadlineExceeded }
            return first
        }
    }

    private static func isTimeout(_ error: HTTPClientError) -> Bool {
        [.connectTimeout, .readTimeout, .deadlineExceeded, .writeTimeout].contains(error)
    }
}
