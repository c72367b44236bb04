import Access
import ChunkStore
import HTTPFront
import Logging
import OCI
import RegistryCore
import Routing
import Support

/// Serves `_catalog`, which is not in the specification but is used by user interfaces and monitors (the
/// distribution project's "Listing Repositories").
struct CatalogEndpoint: Sendable {
    private struct Wire: Encodable {
        let repositories: [String]
    }

    let directory: RegistryDirectory
    let store: ChunkStore
    let host: (any ImageHost)?
    let access: any AccessControl
    let logger: Logger

    /// - Parameter namespace: the registry whose repositories are listed, or nil for all registries.
    func catalog(
        _ page: Pagination, _ namespace: String?, _ request: Request, _ admission: Admission
    ) async -> Response {
        var prefix = Repository.prefix
        do throws(RegistryDirectoryError) {
            if let namespace { prefix += "\(try directory.known(namespace).host)/" }
        } catch {
            return RegistryError(error).response
        }
        var repositories: [String] = []
        // Drop rejected credentials, so that a wrong password is not checked again for each name.
        var anonymous = Request(target: request.target)
        anonymous.hasForeignHost = request.hasForeignHost
        let caller = admission.rejectionReason == nil ? request : anonymous
        do {
            for repository in try await store.repositories(prefix: prefix)
            where await isShown(repository, to: caller) {
                repositories.append(repository.location.repository)
            }
        } catch {
            logger.error("failed to list cached repositories: \(error)")
            return RegistryError(.internalServerError, .unknown, "failed to list cached repositories")
                .response
        }
        let shown = namespace == nil ? Repository.prefix : prefix
        let (entries, hasMore) = SortedNames(
            repositories.lazy.map { String($0.dropFirst(shown.utf8.count)) }
        ).entries(page)
        var headers = Headers()
        if hasMore, let last = entries.last {
            headers.add("Link", page.link(path: "/v2/_catalog", after: last, namespace: namespace))
        }
        return RegistryResponses.json(Wire(repositories: entries), headers: headers)
            .given(to: admission, as: .private)
    }

    /// Callers see only the repositories that they may pull.
    private func isShown(_ stored: CachedRepository, to request: Request) async -> Bool {
        guard let repository = stored.location.value else { return false }
        // An emptied hosted repository keeps links to its layers until garbage collection.
        if host?.isEmptied(repository) == true { return false }
        let verdict = await access.admit(request, to: .repository(repository)).verdict()
        return (try? verdict.get())?.withinScope.includes(stored.access) ?? false
    }
}
