import Access
import ChunkStore
import DeltaTransfer
import GoModule
import GoProxyCore
import HTTPFront
import Prefetch
import PullThrough
import Support

extension GoModuleResponder {
    func zip(
        _ resource: GoResource, _ cached: NamedContent?, _ request: Request, _ admission: Admission
    ) async -> Found {
        if let cached {
            if !sources.isFresh(resource, cached.reference), !request.forbidsFetching { zips.renew(resource) }
            return .content(cached, stale: nil)
        }
        if request.forbidsFetching { return .failure(GoProxyError(.notCached)) }
        if request.wantsRenewal { zips.misses.forget(resource.name) }
        let range = request.method == .get ? request.headers["Range"].flatMap { RangeRequest($0) } : nil
        // If the client already has a prefix, read from the start to check that the prefix matches.
        switch await zips.open(
            resource, firstByte: BodyPrefix(of: request) == nil ? range?.firstByte ?? 0 : 0)
        {
        case .success(.cached(let reference, let object)):
            return await zip(resource, NamedContent(reference, object), request, admission)
        case .success(.streaming(let head, let subscription, let joined)):
            guard admission.includesPrivate || !head.isPrivate else {
                return .failure(refusedPrivate(resource, request, admission))
            }
            allowed(resource, request, origin: head.source.text, digest: nil)
            return .download(head, subscription, joined: joined)
        case .failure(let failure): return .failure(failed(failure, resource, admission))
        }
    }

    /// Returns nil unless the request is about the delta of a zip.
    func delta(of resource: GoResource, _ request: Request, _ admission: Admission) -> Answer? {
        guard let deltas, let zip = ModuleFile(zip: resource.name) else { return nil }
        do throws(WireError) {
            guard let route = try ZipDeltaRoute(zip, query: request.query ?? "") else { return nil }
            let context = Caller.client(request).context()
            let requester: DeltaRequester =
                admission.user == nil || admission.isClientNode
                ? .anonymous(address: request.client) : .authenticated
            // A client can read a delta without having asked for the description.
            let isAudited =
                switch route {
                case .describe, .describeWithStatus, .delta(_, .bytes), .delta(_, .chunks): true
                case .delta(let asked, _): asked.poll.includesBytes
                }
            return later(request) {
                await deltas.answer(route, about: zip, for: requester) { file throws(GoProxyError) in
                    try await self.open(
                        file.resource, context, admission, isAudited: isAudited && file == zip)
                }
            }
        } catch {
            return .now(.text(.badRequest, "invalid request for a delta: \(error)"))
        }
    }

    /// Streams a zip that is still downloading. Its digest is not known yet, so the response has no ETag.
    func streaming(
        _ resource: GoResource, _ head: BodyHead, _ subscription: Download.Subscription, joined: Bool,
        _ request: Request, _ admission: Admission
    ) async -> Response {
        func response(to request: Request) -> Response {
            coordinator.response(
                head, subscription, joined: joined,
                headers: ["Content-Type": resource.contentType, "Cache-Control": resource.cacheControl],
                to: request, includesPrivate: admission.includesPrivate
            ).given(to: admission, as: head.isPrivate ? .private : .public)
        }
        guard let prefix = BodyPrefix(of: request), await prefix.begins(subscription) else {
            return response(to: request)
        }
        return response(to: request.unconditional).goingOn(behind: prefix)
    }
}
