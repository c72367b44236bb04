import Access
import ChunkStore
import GoModule
import GoProxyCore
import HTTPFront
import Prefetch
import PullThrough
import Support

/// The lookups of `LocalContentService`.
extension GoModuleResponder {
    /// Finds a file or a checksum record for a caller, or starts its download.
    func open(_ asked: GoRequest, as caller: Caller, options: FetchOptions) async throws(GoProxyError)
        -> OpenedContent
    {
        let context = caller.context(options)
        guard let module = asked.module else { throw GoProxyError(.notFound, .text(.notFound, "not found")) }
        let admission = try await caller.admission(to: .module(module), by: access)
            .mapError { refused($0, module.text, context) }.get()
            .applyingScope(toLookup: asked)
        if let reason = reservation(of: module) { throw .denied(reason) }
        if let resource = try? GoResource(asked) { return try await open(resource, context, admission) }
        guard case .sumDB(let name, .lookup(let version)) = asked, let sumDatabases else {
            throw GoProxyError(.notFound, .text(.notFound, "not found"))
        }
        if sources.check.isPrivate(module) { throw unrecorded(module, context, admission) }
        // The node may first learn from a parent's response that the database is private.
        var visibility: Visibility { sumDatabases.isPrivate(name) ? .private : .public }
        if admission.includes(visibility) {
            do throws(GoProxyError) {
                let record = try await sumDatabases.record(
                    of: version, in: name, withProof: context.wantsRenewal)
                if admission.includes(visibility) { return OpenedContent(record, access: visibility) }
            } catch {
                if admission.includes(visibility) { throw error }
            }
        }
        throw refusedPrivate(module, module.text, context, admission)
    }

    /// Stores a file that the response to `request` depends on. A failure leaves the file uncached.
    func fetchWhole(_ resource: GoResource, for request: Request, _ admission: Admission) async {
        let context = Caller.client(request).context()
        guard let opened = try? await open(resource, context, admission, isAudited: false) else { return }
        _ = try? await opened.complete()
    }

    /// - Parameter isAudited: whether a cache hit is recorded in the audit log.
    func open(_ resource: GoResource, _ context: Request, _ admission: Admission, isAudited: Bool = true)
        async throws(GoProxyError) -> OpenedContent
    {
        let admission = admission.applyingScope(to: resource)
        let (decision, exceptions) = decision(on: resource, admission)
        if case .deny(let reason) = await decision.value {
            throw denied(reason, resource, context)
        }
        guard admission.includesPrivate || !sources.check.isPrivate(resource.module) else {
            throw refusedPrivate(resource, context, admission)
        }
        let found =
            await exceptions == .none && admission.listedVersions == nil
            ? find(resource, context, admission) : permittedVersions(resource, context, admission)
        switch found {
        case .content(let content, let stale):
            guard admission.includes(content.reference.access) else {
                throw refusedPrivate(resource, context, admission)
            }
            if isAudited { allowed(resource, context, origin: "store", digest: content.reference.h1) }
            return OpenedContent(content, stale: stale)
        case .download(let head, let subscription, let joined):
            var opened = OpenedContent(.streaming(head, subscription, joined: joined), as: resource.name)
            opened.includesPrivate = admission.includesPrivate
            return opened
        case .failure(let error): throw error
        }
    }
}
