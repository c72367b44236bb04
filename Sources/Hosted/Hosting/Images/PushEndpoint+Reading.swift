import ChunkStore
import HTTPFront
import HostedLog
import OCI
import ProxyFront
import PullThrough
import RegistryCore
import Replication
import Support
import Upstream

/// Read requests for hosted registries that the fast path for cached images does not serve.
extension PushEndpoint {
    package func lookUp(_ reference: ManifestReference, _ admitted: AdmittedRequest)
        async throws(RegistryError)
        -> NamedContent
    {
        let stored = try await manifest(reference, admitted)
        var tag: Tag?
        if case .tag(let named) = reference { tag = named }
        try await rights.enforcePolicy(
            on: .image(admitted.repository, tag: tag, digest: stored.reference.digest))
        try await rights.enforcePolicy(
            on: .manifest(admitted.repository, tag: tag, stored.reference.digest), admitted)
        return stored
    }

    private func manifest(_ reference: ManifestReference, _ admitted: AdmittedRequest)
        async throws(RegistryError) -> NamedContent
    {
        if let stored = await manifestStore.manifest(admitted.repository.referenceName(of: reference)),
            stored.reference.isPushed(to: admitted.repository.registry)
        {
            return stored
        }
        let found: NamedContent?
        do { found = try await content.manifest(reference, in: admitted.repository) } catch {
            throw unavailable(error, .manifestUnknown)
        }
        if let found { return found }
        var error = missing(.manifestUnknown, admitted)
        addTagTime(of: reference, admitted, to: &error.headers)
        throw error
    }

    package func addTagTime(
        of reference: ManifestReference, _ admitted: AdmittedRequest, to headers: inout Headers
    ) {
        guard case .tag(let tag) = reference else { return }
        let key = HostedKey.tag(repository: admitted.repository.description, tag.text)
        let time = content.hosted.read { $0.record(key)?.legacyTime }
        headers.add(NodeHeaders.tagTime, "\(time ?? 0)")
    }

    /// Content that is lost gets 404, so that a client pushes it again.
    private func unavailable(_ error: any Error, _ code: RegistryError.Code) -> RegistryError {
        if let error = error as? ReplicatedContent.Unavailable, error.isLost {
            return RegistryError(.notFound, code, "\(error)")
        }
        return RegistryError(.serviceUnavailable, .unavailable, "\(error)", headers: ["Retry-After": "10"])
    }

    package func blob(_ digest: Digest, _ admitted: AdmittedRequest) async throws(RegistryError)
        -> BlobEndpoint.Found
    {
        guard admitted.admission.includesPrivate else { throw admitted.privacyError }
        if let stored = try await admitted.readable(
            admitted.repository.referenceName(of: digest), in: coordinator)
        {
            if admitted.request.method == .head, admitted.admission.mayPush {
                content.hosted.promise(digest, in: HostedGroup(admitted.repository))
            }
            return BlobEndpoint.Found(stored)
        }
        let remote: (FetchRequest, size: Int64)?
        do {
            remote = try await content.remoteBlob(
                digest, in: admitted.repository, isRead: admitted.request.method == .get)
        } catch {
            // A client that checks before a push must be told to send the blob.
            guard admitted.request.method == .get else { throw missing(.blobUnknown, admitted) }
            throw unavailable(error, .blobUnknown)
        }
        guard let (fetch, size) = remote else { throw missing(.blobUnknown, admitted) }
        guard admitted.request.method == .get else { return .metadata(size: size, .private, .peer) }
        let range = admitted.request.headers["Range"].flatMap { RangeRequest($0) }
        switch await coordinator.open(fetch, firstByte: range?.firstByte ?? 0, count: range?.byteCount) {
        case .failure:
            let name = admitted.target.subject
            throw unavailable(
                content.unavailable(name, part: digest, of: HostedGroup(admitted.repository)), .blobUnknown)
        case .success(.streaming(var head, let subscription, let joined)):
            head.isPrivate = true
            return .body(.streaming(head, subscription, joined: joined))
        case .success(let cached): return .body(cached)
        }
    }

    package func referrers(
        of digest: Digest, types: [String], after last: String?, byteLimit: Int, _ admitted: AdmittedRequest
    ) async throws(RegistryError) -> ListEndpoint.Found<Descriptor> {
        try await rights.enforcePolicy(on: .image(admitted.repository, tag: nil, digest: digest))
        do { try content.checkIsKnown("\(admitted.repository)") } catch {
            throw unavailable(error, .nameUnknown)
        }
        await content.fetchReferrers(of: digest, in: admitted.repository)
        let prefix = admitted.repository.subjectPrefix(digest)
        let after = last.map { prefix + $0 } ?? ""
        var (page, size) = ([Descriptor](), 0)
        do {
            for link in try await store.references(prefix: prefix) where link.name.text > after {
                if size >= byteLimit { return ListEndpoint.Found(entries: page, hasMore: true) }
                for found in try await store.descriptors(of: [link])
                where types.isEmpty || found.artifactType.map(types.contains) ?? false {
                    page.append(found)
                    size += found.annotations.json.count
                }
            }
        } catch {
            throw RegistryError(.internalServerError, .unknown, "failed to list referrers: \(error)")
        }
        return ListEndpoint.Found(entries: page)
    }

    private func missing(_ code: RegistryError.Code, _ admitted: AdmittedRequest) -> RegistryError {
        RegistryError(
            .notFound, code, "\(admitted.target.subject) was not pushed to this node, or has been deleted",
            detail: ["name": admitted.target.subject])
    }

    package func tags(_ page: Pagination, _ admitted: AdmittedRequest) async throws(RegistryError)
        -> ListEndpoint.Found<String>
    {
        let repository = admitted.repository
        try await rights.enforcePolicy(on: .image(repository, tag: nil, digest: nil))
        let (name, group) = (repository.description, HostedGroup(repository))
        func exists() -> Bool {
            content.hosted.read {
                $0.uses.isUsed(by: group) || $0.uploads.all.contains { $0.repository == name }
            }
        }
        if !exists() { await content.replicator.catchUp(on: group) }
        do { try content.checkIsKnown(name) } catch { throw unavailable(error, .nameUnknown) }
        guard exists() else { throw missing(.nameUnknown, admitted) }
        let tags = content.hosted.sortedTags(of: name)
        let start = page.last.map { last in tags.partitioningIndex { SortedNames.precedes(last, $0) } } ?? 0
        var (entries, hasMore) = ([String](), false)
        for tag in tags[start...] where rights.shows(tag, of: repository) {
            guard entries.count < page.count ?? .max else {
                hasMore = true
                break
            }
            entries.append(tag)
        }
        return ListEndpoint.Found(entries: entries, hasMore: hasMore)
    }
}
