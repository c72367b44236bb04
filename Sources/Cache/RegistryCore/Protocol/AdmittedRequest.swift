import Access
import ChunkStore
import HTTPFront
import OCI
import PullThrough
import Routing
import Support
import Upstream

/// A request for content of a repository from an admitted client.
package struct AdmittedRequest: Sendable {
    package let request: Request
    package let target: RegistryTarget
    package let admission: Admission

    package init(request: Request, target: RegistryTarget, admission: Admission) {
        self.request = request
        self.target = target
        self.admission = admission
    }

    package var asked: RegistryRequest { target.asked }
    package var repository: Repository { target.repository }
    package var upstream: RegistryUpstream { target.upstream }

    /// Whether the registry is reached with the node's client certificate, and the client may read only public content.
    /// All such content is private, even if an earlier release cached it as public.
    package var lacksCertificateAccess: Bool { upstream.wantsCertificate && !admission.includesPrivate }

    /// Marks a response according to its content's visibility and whether every client would get it.
    package func given(_ response: Response, as access: Visibility) -> Response {
        response.given(to: admission, as: access)
    }

    /// Returns the content cached under a name.
    /// - Throws: if the node has run out of file descriptors.
    package func readable(
        _ name: ReferenceName, in coordinator: FetchCoordinator
    ) async throws(RegistryError) -> NamedContent? {
        do throws(FetchFailure) { return try await coordinator.readable(name) } catch {
            throw self.error(error)
        }
    }

    /// Whether only the registry may answer for a tag or a list. A hosted registry has no upstream to ask.
    package var needsCurrent: Bool { upstream.hosted == nil && request.needsCurrent }

    /// Returns the error for a failed fetch when no cached content can be served instead.
    /// - Parameter obstacle: set if the requested tag has moved, and the failure is that of its new target.
    package func error(_ failure: FetchFailure, withholding obstacle: DeliveryObstacle? = nil)
        -> RegistryError
    {
        let kind: RegistryFailures.Wanted.Kind =
            switch asked.endpoint {
            case .manifest: .manifest
            case .blob: .blob
            case .tags, .referrers, .catalog, .base: .list
            }
        // Clients check whether a tag exists before they push it, even while the registry is unreachable.
        let isBeforePush = upstream.push != nil && request.method == .head
        let wanted = RegistryFailures.Wanted(
            kind: kind, name: target.subject, isMirrored: asked.namespace != nil || isBeforePush)
        var error = RegistryFailures.answer(failure, wanted, refusal: loginError)
        if needsCurrent, !failure.isVerdict {
            let pause = error.detail["pause"]
            error = RegistryFailures.unconfirmed(failure, wanted)
            error.detail["pause"] = pause
        }
        if failure.isOutsideScope { error.detail[ScopeRefusal.detailKey] = "\(repository)" }
        if failure.needsAuthentication, !failure.isDenialOfParent,
            case .upstream(.refused(let response)) = failure
        {
            error.detail[ForwardedRefusal.detailKey] = "\(response.status)"
            // A child whose own login this node rejects keeps serving its cache.
            if response.isRefusalOfAnonymous, admission.foreignCredential == nil,
                admission.rejectionReason == nil
            {
                error.headers[NodeHeaders.cause] = NodeHeaders.refusedCause
            }
        }
        if let obstacle {
            if !error.message.contains(obstacle.notice) { error.message += "; \(obstacle.notice)" }
            error.headers[NodeHeaders.cause] = obstacle.rawValue
        }
        return error
    }

    /// Returns the error for content that the upstream denied to the identity that requested it.
    private func loginError(_ said: UpstreamErrorResponse) -> RegistryError {
        let error = privacyError
        // Otherwise the request was sent anonymously or with the client's credentials.
        guard admission.includesPrivate else { return error }
        let location = "[[registry.upstream]] \(repository.registry)"
        let message =
            said.authenticated
            ? "\(said.upstreamName) rejected this node's credentials for \(repository) (\(said.status); see \(location))"
            : "\(said.upstreamName) requires credentials for \(repository), and this node has none (see \(location))"
        if needsCurrent { return .denied("\(message); set valid ones there, and run edgenode reload") }
        return RegistryError(error.status, error.code, message, headers: error.headers)
    }

    /// The error for content that this client may not read.
    package var privacyError: RegistryError {
        var error = RegistryError(
            admission.refusal(
                ofPrivate: admission.scope == nil ? "\(repository)" : target.subject, to: request,
                passesCredentials: upstream.passesCredentials))
        if admission.scope != nil { error.detail[ScopeRefusal.detailKey] = "\(repository)" }
        return error
    }
}

extension RegistryError {
    package init(_ refusal: AccessDenial) {
        let code: Code =
            switch refusal {
            case .unauthorized: .unauthorized
            case .forbidden: .denied
            case .busy: .unavailable
            }
        self.init(refusal.status, code, refusal.reason, headers: refusal.headers)
    }

    package static func denied(_ reason: String) -> RegistryError {
        RegistryError(.forbidden, .denied, reason)
    }
}
