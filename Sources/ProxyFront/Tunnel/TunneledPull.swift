import HTTPFront
import NIOCore
import OCI
import PullThrough
import RegistryCore
import Support
import Synchronization

/// Remembers that the node has recently taken long to fail for a registry, as it does while its parent hangs.
final class SlowFailures: Sendable {
    private static let threshold = Duration.seconds(1)
    private static let lifetime = Duration.seconds(30)

    private let end = Mutex(ContinuousClock.now)

    var isRecent: Bool { end.withLock { .now < $0 } }

    func note(_ response: Response, after duration: Duration) {
        let isUnavailable = response.status.code >= 500 || response.headers.contains("Retry-After")
        if isUnavailable, duration >= Self.threshold {
            end.withLock { $0 = .now + Self.lifetime }
        } else if response.servedFrom == .upstream {
            end.withLock { $0 = .now }
        }
    }
}

/// A pull request in a tunnel that the node has not served at once. The registry is asked once the node has failed or
/// takes too long, and the first usable response wins.
struct TunneledPull: Sendable {
    let fallback: RegistryFallback
    let slowFailures: SlowFailures
    let asked: RegistryRequest
    /// The request as the client sent it.
    let request: Request
    let credentials: TunnelCredentials
    let nodeRequest: Request

    /// Returns whether the client gets a response of the node whatever the registry would say.
    static func isFinal(_ response: Response) -> Bool {
        switch response.status.code {
        // After a 400, the registry might understand another spelling of a name that the policy denies.
        // 429 comes from `access.request_rate`.
        case ...400, 412, 416, 429: true
        case 403: PolicyDenial.isStated(in: response.errorBytes)
        default: false
        }
    }

    func response(after answer: Answer) async -> Response {
        let result = OneShot<Response>()
        let nodeResponse = OneShot<Response>()
        let nodeTask = Task {
            let start = ContinuousClock.now
            let response = await answer.response()
            slowFailures.note(response, after: .now - start)
            if Self.isFinal(response) { deliver(concluded(response), to: result) }
            nodeResponse.fulfil(response)
        }
        let registryTask = Task {
            _ = try? await nodeResponse.value(within: nodeTimeout)
            guard result.current == nil, !Task.isCancelled,
                let response = await responseOfRegistry(nodeResponse)
            else { return }
            deliver(response, to: result)
        }
        defer { registryTask.cancel() }
        do {
            // If the registry wins, the node's attempt goes on, and shows whether the node is still slow.
            return try await result.value()
        } catch {
            nodeTask.cancel()
            let cancelled = Response(status: .serviceUnavailable)
            if !result.fulfil(cancelled) { result.current?.discard() }
            return cancelled
        }
    }

    private func deliver(_ response: Response, to result: OneShot<Response>) {
        if !result.fulfil(response) { response.discard() }
    }

    /// How long the node has before the registry is asked too. A tag may mean another image at the site, and a layer
    /// may be waiting for a delta, so only content by digest goes there early, and only during an outage.
    private var nodeTimeout: Duration {
        switch asked.endpoint {
        case .manifest(.digest): slowFailures.isRecent ? .milliseconds(250) : .seconds(10)
        case .blob: slowFailures.isRecent ? .milliseconds(250) : .seconds(30)
        case .manifest(.tag), .tags, .referrers, .base, .catalog: .seconds(10)
        }
    }

    /// A pull of cached content goes on after some errors, and must not wait long for the WAN at those.
    private func registryDeadline(after nodeResponse: Response?) -> NIODeadline {
        var isExpected = nodeResponse?.status == .unauthorized && credentials == .header(nil)
        if case .referrers = asked.endpoint { isExpected = true }
        if case .manifest(.tag(let tag)) = asked.endpoint, tag.isOfDigest { isExpected = true }
        return isExpected ? .now() + .seconds(3) : .distantFuture
    }

    /// Returns nil if the node's response has become final in the meantime, or the client has left.
    private func responseOfRegistry(_ nodeResponse: OneShot<Response>) async -> Response? {
        let node = fallback.node
        if let denial = await node.denial(ofName: asked) { return concluded(denial.response) }
        let outcome: Result<Response, RegistryError>
        do {
            let deadline = registryDeadline(after: nodeResponse.current)
            outcome = .success(try await fallback.response(to: request, credentials, deadline: deadline))
        } catch {
            outcome = .failure(error)
        }
        if case .success(let response) = outcome, response.status.code < 400 {
            let digest = response.headers["Docker-Content-Digest"].flatMap { try? Digest(parsing: $0) }
            if let denial = await node.denial(ofContent: asked, stated: digest) {
                return concluded(denial.response)
            }
            node.report(nodeRequest, response)
            Task {
                guard let failure = try? await nodeResponse.value() else { return }
                node.bypasses.noteFallback(after: failure, to: nodeRequest)
            }
            return response
        }
        if case .success(let response) = outcome, isChallenge(response), nodeResponse.current == nil {
            return response
        }
        guard let refusal = try? await nodeResponse.value(), !Self.isFinal(refusal), !Task.isCancelled
        else { return nil }
        node.report(nodeRequest, refusal)
        return combining(refusal, outcome)
    }

    /// Returns whether the client will answer the registry's response with its credentials.
    private func isChallenge(_ response: Response) -> Bool {
        guard case .header = credentials else { return false }
        return response.status == .unauthorized
    }

    /// Reports a final error, and says in it if the policy is the cause.
    private func concluded(_ response: Response) -> Response {
        guard response.status.code >= 400 else { return response }
        fallback.node.report(nodeRequest, response)
        guard response.status == .forbidden else { return response }
        return response.withMessage("denied by the site's policy: \(response.errorMessage)")
    }

    /// Returns an error with the reasons of both the node and the registry.
    private func combining(_ refusal: Response, _ outcome: Result<Response, RegistryError>) -> Response {
        let reason = "the site's edgenode: \(refusal.errorMessage)"
        switch outcome {
        case .failure(let error): return refusal.withMessage("\(reason); \(error.message)")
        case .success(let response):
            guard [401, 403, 404].contains(response.status.code) || response.status.code >= 500 else {
                return response
            }
            let showsRefusal = refusal.status == .forbidden && !isChallenge(response)
            let message = "\(reason); \(fallback.name): \(response.errorMessage)"
            return (showsRefusal ? refusal : response).withMessage(message)
        }
    }
}

extension Response {
    fileprivate var errorMessage: String {
        let message = RegistryErrorBody.decode(errorBytes)?.errors.first?.message
        return message.map { String($0.prefix(1000)) } ?? "\(status.code) \(status.reason)"
    }

    /// Returns the same error with another message.
    fileprivate func withMessage(_ message: String) -> Response {
        let stated = RegistryErrorBody.decode(errorBytes)?.errors.first
        let code = stated?.code.flatMap { RegistryError.Code(rawValue: $0) }
        var error = RegistryError(
            status, code ?? (status == .unauthorized ? .unauthorized : .unknown), message,
            detail: stated?.detail ?? [:], headers: headers)
        error.headers.remove("Content-Encoding")
        var response = error.response
        // containerd and BuildKit show only the status line of a response to HEAD.
        if status == .forbidden { response.status = Status(403, reason: String(message.prefix(500))) }
        return response
    }

    fileprivate func discard() {
        if case .stream(_, let producer) = body { producer.cancelled() }
    }
}
