import Access
import GoModule
import GoProxyCore
import HTTPFront
import PullThrough
import StatusReport
import Support
import Upstream

/// Access control and policy checks. They run before any lookup, and again once the content's visibility is
/// known.
extension GoModuleResponder {
    /// Calls `next` if the client is admitted to the module.
    package func admitting(
        _ request: Request, to module: ModulePath, _ next: @escaping @Sendable (Admission) -> Answer
    ) -> Answer {
        admitting(access.admit(request, to: .module(module)), request, to: module, next)
    }

    func admitting(
        _ verdict: AccessDecision, _ request: Request, to module: ModulePath,
        _ next: @escaping @Sendable (Admission) -> Answer
    ) -> Answer {
        switch verdict {
        case .now(.success(let admission)): next(admission)
        case .now(.failure(let refusal)): .now(refused(refusal, module.text, request).response)
        case .later(let verdict):
            .later {
                switch await verdict() {
                case .success(let admission): await next(admission).response()
                case .failure(let refusal): self.refused(refusal, module.text, request).response
                }
            }
        }
    }

    /// Returns the client's admission to a module that it did not request, or nil if the client has no access
    /// and must not learn of the module.
    package func admission(of request: Request, to module: ModulePath) async -> Admission? {
        guard case .success(let admission) = await access.admit(request, to: .module(module)).verdict(),
            admission.includesPrivate || !sources.check.isPrivate(module)
        else { return nil }
        return admission
    }

    /// Applies the configured patterns, and then the policy.
    func decision(on resource: GoResource, _ admission: Admission) -> (PolicyDecision, VersionExceptions) {
        if case .denied(let reason) = configuration.access.verdict(on: resource.module) {
            return (.now(.deny(reason: reason)), .none)
        }
        let exceptions =
            resource.namesVersions ? policy.exceptions(of: resource.module) : .none
        var decision = policy.verdict(on: .module(resource.module, version: resource.version))
        // The reason for a denial would tell a client without access that a private version exists.
        if resource.kind == .zip, !policy.allowsAll, let module = resource.identity,
            admission.includesPrivate || !sources.check.isPrivate(module.path)
        {
            decision = decision.and { [policy] in policy.verdict(onContent: .zip(module)) }
        }
        if case .now(.deny) = decision, exceptions == .allowed { decision = .now(.allow) }
        return (decision, exceptions)
    }

    /// Serves the request if the module is allowed.
    func permitted(_ target: GoTarget, _ request: Request, _ admission: Admission) -> Answer {
        let (decision, exceptions) = decision(
            on: target.resource, admission.applyingScope(to: target.resource))
        switch decision {
        case .now(.allow): return allowed(target, exceptions, request, admission)
        case .now(.deny(let reason)): return .now(denied(reason, target.resource, request).response)
        case .later(let verdict):
            return .later {
                switch await verdict() {
                case .allow: await self.allowed(target, exceptions, request, admission).response()
                case .deny(let reason): self.denied(reason, target.resource, request).response
                }
            }
        }
    }

    private func allowed(
        _ target: GoTarget, _ exceptions: VersionExceptions, _ request: Request, _ general: Admission
    ) -> Answer {
        let admission = general.applyingScope(to: target.resource)
        if !admission.includesPrivate, sources.check.isPrivate(target.resource.module) {
            return .now(refusedPrivate(target.resource, request, admission).response)
        }
        // The scope applies to each base of a delta on its own.
        if request.query != nil, let answer = delta(of: target.resource, request, general) { return answer }
        if exceptions == .none, admission.listedVersions == nil { return answer(target, request, admission) }
        return later(request) {
            let found = await self.permittedVersions(target.resource, request, admission)
            return await self.response(found, target.resource, request, admission)
        }
    }

    /// Returns the error for a client whose admission does not include private content.
    func refusedPrivate(
        _ resource: GoResource, _ request: Request, _ admission: Admission
    ) -> GoProxyError {
        refusedPrivate(resource.module, resource.name.text, request, admission)
    }

    func refusedPrivate(
        _ module: ModulePath, _ name: String, _ request: Request, _ admission: Admission
    ) -> GoProxyError {
        if let scope = admission.scope {
            let denial = scope.denial(of: ContentTarget.text(name))
            // To find a package, the go command tries its path as a module first, and continues only after a 404.
            guard scope.released.isBelowModule else { return refused(denial, name, request) }
            return GoProxyError.notFound(denial.reason).given(to: admission, as: .private)
        }
        let subject = "\(AccessResource.module(module))"
        return refused(admission.refusal(ofPrivate: subject, to: request), name, request)
    }

    /// Returns the error for a checksum database lookup of a private module. The database is not queried,
    /// because that would leak the module's name.
    func unrecorded(_ module: ModulePath, _ request: Request, _ admission: Admission) -> GoProxyError {
        guard admission.includesSomePrivate else {
            return refusedPrivate(module, module.text, request, admission)
        }
        return .notFound(
            "\(module.text) is private on this node and is not looked up in any checksum database; "
                + "set GONOSUMDB (edgenode client-config go)")
    }

    func refused(_ refusal: AccessDenial, _ subject: String, _ request: Request) -> GoProxyError {
        recordDenial(of: subject, request, status: refusal.status.code, reason: refusal.reason)
        return GoProxyError(refusal)
    }

    private func recordDenial(of subject: String, _ request: Request, status: Int, reason: String) {
        if Self.isInBatch { return }
        audit.record(AuditEvent(.deny, subject, client: request.client, reason: reason))
        failures.note(ContentTarget.text(subject), status: status, reason: reason)
    }

    /// Records a failed fetch and returns the error for it.
    /// - Parameter isKept: the upstream is unreachable, and the failure is its last recorded response.
    package func failed(
        _ failure: FetchFailure, _ resource: GoResource, _ admission: Admission, isKept: Bool = false
    ) -> GoProxyError {
        let error = self.error(for: failure, resource, admission, isKept: isKept)
        if Self.isInBatch { return error }
        var reason = "\(failure)"
        if case .upstream(.refused(let refusal)) = failure {
            reason = "\(refusal.upstreamName) responded: \(refusal.words)"
        }
        failures.note(
            ContentTarget.text(resource.name.text), status: error.response.status.code, reason: reason)
        return error
    }

    private func error(
        for failure: FetchFailure, _ resource: GoResource, _ admission: Admission, isKept: Bool
    ) -> GoProxyError {
        if case .upstream(.refused(let refusal)) = failure {
            // Shared caches must not store a response to the node's credentials or about a private module.
            let isPrivate = refusal.authenticated || sources.check.isPrivate(resource.module)
            return GoProxyError(failure, isKept: isKept)
                .given(to: admission, as: isPrivate ? .private : .public)
        }
        if sources.upstreams.isHosted(resource.module) {
            return .notFound("\(resource.name) has not been published to this node")
        }
        // 404 makes clients fall back to their next source.
        guard !sources.upstreams.isWithheldFromUpstreams(resource.module) else {
            return .notFound(
                "\(resource.module.text) is private on this node (go.private), and no upstream is configured for private "
                    + "modules; set private = true in the [[go.upstream]] that serves them")
        }
        return GoProxyError(failure)
    }

    package func denied(_ reason: String, _ resource: GoResource, _ request: Request) -> GoProxyError {
        recordDenial(of: resource.name.text, request, status: 403, reason: reason)
        return .denied(reason)
    }
}

extension GoProxyError {
    fileprivate func given(to admission: Admission, as visibility: Visibility) -> GoProxyError {
        GoProxyError(kind, response.given(to: admission, as: visibility))
    }
}
