import ChunkStore
import HTTPFront
import Logging
import OCI
import OCIClient
import PullThrough
import RegistryCore
import Support
import Upstream

/// Serves `tags/list` and `referrers/<digest>`.
package final class ListEndpoint: Sendable {
    /// The entries of a list that the client may see.
    package struct Found<Entry> {
        var entries: [Entry]
        var hasMore: Bool
        var access: Visibility
        var stale: Staleness?

        package init(
            entries: [Entry] = [], hasMore: Bool = false, access: Visibility = .private,
            stale: Staleness? = nil
        ) {
            self.entries = entries
            self.hasMore = hasMore
            self.access = access
            self.stale = stale
        }
    }

    private let source: any RegistrySource
    private let access: RepositoryAccess
    private let incident: DockerHubIncident
    private let names: NamePuller
    private let coordinator: FetchCoordinator
    private let freshFor: Duration
    private let recent = RecentLists()
    private let logger: Logger

    /// - Parameter freshFor: how long a list is served without revalidation.
    init(
        source: any RegistrySource, access: RepositoryAccess, incident: DockerHubIncident, names: NamePuller,
        coordinator: FetchCoordinator,
        freshFor: Duration, logger: Logger
    ) {
        self.incident = incident
        (self.source, self.access, self.names) = (source, access, names)
        (self.coordinator, self.freshFor, self.logger) = (coordinator, freshFor, logger)
    }

    private func find(
        _ name: ReferenceName, type: String, _ admitted: AdmittedRequest,
        ask: @escaping @Sendable (UpstreamIdentity) async throws(UpstreamFailure) -> RepositoryList.Given,
        read: @escaping @Sendable ([UInt8]) -> [UInt8]?,
        shared: @escaping @Sendable ([[UInt8]]) -> [UInt8]?,
        joined: @escaping @Sendable (_ last: [UInt8]?) async -> [UInt8]?
    ) async throws(FetchFailure) -> (content: NamedContent, stale: Staleness?) {
        let list = RepositoryList(
            name: name, contentType: type, admitted: admitted, access: access, incident: incident,
            source: source,
            clock: coordinator.clock, freshFor: min(freshFor, admitted.upstream.freshFor ?? freshFor),
            ask: ask,
            read: read, shared: shared, joined: joined)
        let cached = await list.cached(in: coordinator)
        switch await list.answer(from: names, cached: cached) {
        case .found(let content, let stale): return (content, stale)
        case .failed(let failure, _): throw failure
        }
    }

    private static func bytes(of content: NamedContent) async throws(FetchFailure) -> [UInt8] {
        do { return try await content.object.wholeBytes(atMost: .max) } catch { throw FetchFailure(error) }
    }

    // MARK: tags

    func tags(_ page: Pagination, _ admitted: AdmittedRequest) async throws(RegistryError) -> Found<String> {
        let (source, repository) = (source, admitted.repository)
        try await access.enforcePolicy(on: .image(repository, tag: nil, digest: nil))
        let (content, names, stale): (NamedContent, SortedNames, Staleness?)
        do throws(FetchFailure) {
            (content, stale) = try await find(
                repository.tagsName, type: "text/plain", admitted,
                ask: { requester async throws(UpstreamFailure) in
                    let list = try await source.tags(of: repository, as: requester)
                    return (Self.bytes(ofTags: list.elements), list.access, .upstream(list.origin))
                },
                read: { Self.storedTags($0) },
                shared: PeerLists.sharedLines,
                joined: { last in
                    let cached = await self.cachedTags(admitted) + self.tagsOfNeighbors(admitted)
                    guard last != nil || !cached.isEmpty else { return nil }
                    return SortedNames(Set(Self.tags(last ?? [])).union(cached)).bytes
                })
            let digest = content.reference.digest
            names = try await recent.names(digest, now: coordinator.monotonicClock.now) {
                [content] () async throws(FetchFailure) in
                try await Self.bytes(of: content)
            }
        } catch {
            throw admitted.error(error)
        }
        let (entries, hasMore) = names.entries(page) { access.shows($0, of: repository) }
        return Found(entries: entries, hasMore: hasMore, access: content.reference.access, stale: stale)
    }

    /// Converts a peer's list of tags to the stored format.
    static func storedTags(_ list: [UInt8]) -> [UInt8] { bytes(ofTags: tags(list)) }

    /// Drops invalid tags, which cannot be requested and could break the list format.
    private static func bytes(ofTags names: [String]) -> [UInt8] {
        SortedNames(names.lazy.filter { (try? Tag($0)) != nil }).bytes
    }

    private static func tags(_ bytes: [UInt8]) -> [String] {
        bytes.split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Returns the tags with a cached manifest that this client may read.
    private func cachedTags(_ admitted: AdmittedRequest) async -> [String] {
        let prefix = "oci/\(admitted.repository):"
        do {
            return try await coordinator.store.references(prefix: prefix)
                .filter { admitted.admission.includes($0.access) }
                .map { String($0.name.text.dropFirst(prefix.count)) }
        } catch {
            logger.error("failed to list the cached tags of \(admitted.repository): \(error)")
            return []
        }
    }

    /// Returns the tags that trusted neighbors have cached and that this client may read.
    private func tagsOfNeighbors(_ admitted: AdmittedRequest) async -> [String] {
        let view: CachedTagNames = admitted.admission.includesPrivate ? .all : .public
        return await view.ofNeighbors(admitted.repository.description, coordinator.peers)
            .filter { (try? Tag($0)) != nil }
    }

    // MARK: referrers

    /// Returns the referrers of a manifest. The list is empty only if the registry says so, because a client
    /// that looks for a signature must not mistake an outage for a missing signature. The exception is a stored
    /// BuildKit attestation, whose list docker 29 waits for during a pull.
    /// - Parameter types: the requested artifact types, or empty for all.
    func referrers(
        of digest: Digest, types: [String], _ admitted: AdmittedRequest
    ) async throws(RegistryError) -> Found<Descriptor> {
        let (source, repository) = (source, admitted.repository)
        let manifestStore = ManifestStore(coordinator: coordinator, logger: logger)
        try await access.enforcePolicy(on: .image(repository, tag: nil, digest: digest))
        do throws(FetchFailure) {
            let found = try await find(
                repository.referrersName(of: digest), type: MediaType.index, admitted,
                ask: { requester async throws(UpstreamFailure) in
                    let list = try await source.referrers(of: digest, in: repository, as: requester)
                    return (ReferrersIndex(list.elements).bytes, list.access, .upstream(list.origin))
                },
                read: { Self.storedReferrers($0) },
                shared: { lists in
                    var known: Set<Digest> = []
                    var shared: [Digest: Descriptor] = [:]
                    for list in lists {
                        let found = Dictionary(Self.descriptors(list).map { ($0.digest, $0) }) { $1 }
                        shared.merge(found.filter { known.contains($0.key) }) { $1 }
                        known.formUnion(found.keys)
                    }
                    return shared.isEmpty
                        ? nil : ReferrersIndex(shared.sorted { $0.key < $1.key }.map(\.value)).bytes
                },
                joined: { last in
                    var all = last.map(Self.descriptors) ?? []
                    for cached in await manifestStore.referrers(
                        of: digest, in: repository, for: admitted.admission)
                    where !all.contains(where: { $0.digest == cached.digest }) { all.append(cached) }
                    if last == nil, all.isEmpty, await !manifestStore.isAttestation(digest, in: repository) {
                        return nil
                    }
                    return ReferrersIndex(all).bytes
                })
            let shown = Self.descriptors(try await Self.bytes(of: found.content))
                .filter { types.isEmpty || $0.artifactType.map(types.contains) ?? false }
            return Found(entries: shown, access: found.content.reference.access, stale: found.stale)
        } catch {
            // If the registry itself responds "not found", the list is empty.
            if error.isNotFound { return Found() }
            // Some registries refuse the repositories that they do not know, such as that of an import.
            guard error.needsAuthentication, await manifestStore.isAttestation(digest, in: repository),
                await hasImportedTag(admitted)
            else { throw admitted.error(error) }
            return Found()
        }
    }

    private func hasImportedTag(_ admitted: AdmittedRequest) async -> Bool {
        let tags = try? await CachedTagNames.all.entries(
            admitted.repository.description, in: coordinator.store,
            includesPrivate: admitted.admission.includesPrivate)
        return tags?.contains(where: \.reference.isImported) ?? false
    }

    /// - Parameter query: the parameters of the request, which the link to the next page repeats.
    static func serve(
        _ found: Found<Descriptor>, isFiltered: Bool, query: [(String, String)], _ admitted: AdmittedRequest
    ) -> Response {
        var headers = Headers()
        found.stale?.mark(&headers)
        if found.hasMore, let last = found.entries.last {
            let next = (query.filter { $0.0 != "last" } + [("last", "\(last.digest)")])
                .map { "\(PercentEncoding.encodeQuery($0.0))=\(PercentEncoding.encodeQuery($0.1))" }
            headers.add("Link", "<\(admitted.request.target)?\(next.joined(separator: "&"))>; rel=\"next\"")
        }
        if isFiltered { headers.add("OCI-Filters-Applied", "artifactType") }
        return admitted.given(RegistryResponses.referrers(found.entries, headers: headers), as: found.access)
    }

    /// Converts a peer's list of referrers to the stored format. Returns nil if the list is invalid.
    static func storedReferrers(_ list: [UInt8]) -> [UInt8]? {
        guard let index = try? Manifest(parsing: list), index.isIndex else { return nil }
        return ReferrersIndex(index.manifests).bytes
    }

    private static func descriptors(_ bytes: [UInt8]) -> [Descriptor] {
        // This node encoded these bytes, so they parse.
        (try? Manifest(parsing: bytes))?.manifests ?? []
    }
}
