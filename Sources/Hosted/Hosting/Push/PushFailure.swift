import Access
import HTTPFront
import OCI
import RegistryCore
import Support
import Upstream

extension ImagePush.Failure {
    /// Classifies a registry failure for a push. Pages from a firewall or a load balancer are not final: a
    /// queued push is retried soon, and a waiting client gets `rejection`.
    init(_ failure: UpstreamFailure, of repository: Repository, as identity: UpstreamIdentity) {
        guard case .refused(let refusal) = failure, (400..<500).contains(refusal.status),
            ![408, 416, 425, 429].contains(refusal.status), refusal.isOfRegistry,
            // An interrupted upload is restarted.
            refusal.code != .blobUploadInvalid, refusal.code != .blobUploadUnknown
        else {
            self = .unreachable(failure)
            return
        }
        let said = "\(refusal.upstreamName) returned \(refusal.status): \(refusal.words)"
        switch (refusal.status, identity) {
        case (401, .client):
            self = .refused(
                RegistryError(
                    AccessDenial.unauthorized(reason: "\(said) (the request used your credentials)")))
        case (401, _), (403, .node):
            self = .refused(
                .denied(
                    "\(said) (the request used this node's credentials; see [[registry.upstream]] \(repository.registry))"
                ))
        case (403, _): self = .refused(.denied(said))
        case (let status, _): self = .refused(RegistryError(Status(status), refusal.code ?? .unknown, said))
        }
    }
}

extension UpstreamErrorResponse {
    /// The code of the first error (OCI distribution specification 1.1, "Error Codes").
    fileprivate var code: RegistryError.Code? {
        RegistryErrorBody.decode(body)?.errors.first?.code.flatMap { RegistryError.Code(rawValue: $0) }
    }
}

extension UpstreamFailure {
    /// Whether no response was received.
    var isWANFailure: Bool {
        switch self {
        case .unreachable, .timeout, .backingOff, .cutShort, .cancelled: true
        case .refused, .tooLong, .unusable, .unable: false
        }
    }

    /// Whether the registry is unreachable. Only then may a push be queued while its client waits.
    var isPushOutage: Bool { isWANFailure || status.map { [408, 502, 503, 504].contains($0) } ?? false }

    /// Whether the registry lost an upload, which then has to start again.
    var isLostUpload: Bool {
        guard case .refused(let refusal) = self else { return false }
        return refusal.status == 416 || refusal.code == .blobUploadInvalid
            || refusal.code == .blobUploadUnknown
    }

    /// The error for a waiting client if the registry, or a gateway in front of it, responded but did not
    /// accept the push. Nil during an outage.
    var rejection: RegistryError? {
        if isPushOutage { return nil }
        let remedy = "check the registry's `url`, and any proxy or gateway in front of it"
        guard case .refused(let refusal) = self else {
            return RegistryError(.badGateway, .unknown, "the push failed: \(self); \(remedy)")
        }
        let detail = refusal.isOfRegistry && !refusal.body.isEmpty ? ": \(refusal.words)" : "; \(remedy)"
        let message = "\(refusal.upstreamName) returned \(refusal.status) for the push\(detail)"
        switch refusal.status {
        case 401, 403, 407: return .denied(message)
        case 429:
            return RegistryError(.tooManyRequests, .tooManyRequests, message, headers: ["Retry-After": "60"])
        case 400..<500: return RegistryError(Status(refusal.status), refusal.code ?? .unknown, message)
        default: return RegistryError(.badGateway, .unknown, message)
        }
    }

    /// Whether the registry itself failed on this push, as opposed to a gateway error or a rate limit.
    var isOfPush: Bool {
        guard case .refused(let refusal) = self else { return false }
        return ![408, 429, 502, 503, 504].contains(refusal.status)
    }
}
