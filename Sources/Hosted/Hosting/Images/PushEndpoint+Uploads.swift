import ChunkStore
import HTTPFront
import HostedLog
import NIOCore
import OCI
import PullThrough
import RegistryCore
import Replication
import Support
import Upstream

/// Blob uploads: monolithic, chunked, or mounted from another repository. An upload stays on the node
/// where it began, and other nodes relay its requests there.
extension PushEndpoint {
    package func begin(
        _ beginning: HostedRequest.Beginning, _ admitted: AdmittedChange
    ) async throws(RegistryError) -> Response {
        if let digest = beginning.mount, try await mount(digest, from: beginning.from, admitted) {
            return created("blobs/\(digest)", digest, admitted)
        }
        try await checkQuota(admitted, adding: 0)
        let algorithm = beginning.digest?.algorithm ?? beginning.algorithm
        guard let session = uploads.begin(for: admitted.repository, algorithm) else { throw .tooManyUploads }
        let upload = local(session, admitted)
        guard let digest = beginning.digest,
            admitted.request.upload != nil || digest == Digest(digest.algorithm, of: [])
        else {
            return progress(upload, admitted, .accepted)
        }
        do throws(RegistryError) { return try await finish(upload, as: digest, admitted) } catch {
            // The client has no upload URL at which to resume.
            await uploads.cancel(session)
            throw error
        }
    }

    /// Links a blob of another repository, if the client may pull it from there.
    /// - Parameter other: the source repository as the client names it, or nil for any repository that has
    ///   the blob.
    private func mount(
        _ digest: Digest, from other: String?, _ admitted: AdmittedChange
    ) async throws(RegistryError) -> Bool {
        var source: Repository?
        if let other {
            source = try? directory.resolve(path: other, namespace: admitted.asked.namespace).repository
            if source == nil { return false }
        }
        do { if try await mount(digest, in: source, admitted) { return true } } catch {
            throw refusal(error, admitted)
        }
        guard let source, content.isShared(admitted.registry) else { return false }
        return try await mountOnPeer(digest, from: source, admitted)
    }

    /// Has a peer that stores the blob, or the bucket, link it, so that no bytes are transferred.
    private func mountOnPeer(
        _ digest: Digest, from source: Repository, _ admitted: AdmittedChange
    ) async throws(RegistryError) -> Bool {
        let link = reference(to: digest, size: 0, in: source)
        guard content.tables.registry(of: HostedGroup(source)) != nil,
            await rights.links.mayRead(link, in: source, admitted.request),
            await policyAllows(digest, from: source, admitted)
        else { return false }
        for peer in await content.replicator.locate([digest], in: HostedGroup(source))[digest]?.holders ?? []
        {
            let reply = await service.relay.send(
                .mount(digest, from: source.description), of: "", in: admitted.repository, to: peer)
            if case .refused(let error)? = reply { throw error }
            if case .done? = reply { return true }
        }
        guard let bucket = content.bucket, !admitted.registry.isExternal else { return false }
        return await bucket.mount(digest, from: HostedGroup(source), to: HostedGroup(admitted.repository))
    }

    private func policyAllows(_ digest: Digest, from source: Repository, _ admitted: AdmittedChange) async
        -> Bool
    {
        if source == admitted.repository { return true }
        return (try? await rights.enforcePolicy(on: .image(source, tag: nil, digest: digest))) != nil
    }

    /// - Returns: false when no repository from which the client may pull has the blob.
    func mount(_ digest: Digest, in source: Repository?, _ admitted: AdmittedChange) async throws -> Bool {
        let link = try await rights.links.mountable(digest, from: source, by: admitted.request) {
            await policyAllows(digest, from: $0, admitted)
        }
        guard let link else { return false }
        do {
            try await linking(digest, size: link.reference.size, source: link.reference.access, admitted) {
                references in
                for reference in references { try await store.setReference(reference) }
                return link.reference.size
            }
        } catch StoreError.unknownDigest {
            return false
        }
        return true
    }

    /// Calls `store` with the references that a blob is to be stored under.
    private func linking(
        _ digest: Digest, size: Int64, source: Visibility = .public, _ admitted: AdmittedChange,
        _ store: LocalUpload.Store
    ) async throws {
        let repository = admitted.repository
        guard admitted.registry.isExternal else {
            return try await service.addBlob(digest, size: size, to: repository, store: store)
        }
        let references = await references(to: digest, size: size, source: source, admitted)
        // Larger blobs cannot be manifests, and syncing them would hold the lock for long.
        guard size <= Manifest.limit else {
            _ = try await store(references)
            return
        }
        _ = try await withWriteLock(repository) {
            try await store(try await service.sparingManifest(digest, of: repository, references))
        }
    }

    func local(_ session: UploadSession, _ admitted: AdmittedChange) -> LocalUpload {
        LocalUpload(session: session, registry: admitted.registry, service: service) {
            try await self.linking($0, size: $1, admitted, $2)
        }
    }

    /// Finds an upload on this node or on a reachable peer.
    func upload(_ id: String, _ admitted: AdmittedChange) async throws(RegistryError) -> any BlobUpload {
        do {
            if let session = try await uploads.find(id, in: admitted.repository) {
                return local(session, admitted)
            }
        } catch {
            throw refusal(error, admitted)
        }
        guard let relayed = await RelayedUpload(finding: id, in: admitted.repository, through: service.relay)
        else { throw .unknownUpload }
        return relayed
    }

    package func append(to id: String, _ admitted: AdmittedChange) async throws(RegistryError) -> Response {
        var upload = try await upload(id, admitted)
        try await receive(into: &upload, admitted)
        return progress(upload, admitted, .accepted)
    }

    package func finish(
        _ id: String, as digest: Digest, _ admitted: AdmittedChange
    ) async throws(RegistryError) -> Response {
        try await finish(try await upload(id, admitted), as: digest, admitted)
    }

    private func finish(
        _ upload: any BlobUpload, as digest: Digest, _ admitted: AdmittedChange
    ) async throws(RegistryError) -> Response {
        var upload = upload
        try await receive(into: &upload, admitted)
        try await upload.finish(as: digest)
        logger.debug("\(admitted.repository)@\(digest) was pushed: \(upload.count) bytes")
        return created("blobs/\(digest)", digest, admitted)
    }

    /// Appends the request body to the upload.
    private func receive(into upload: inout any BlobUpload, _ admitted: AdmittedChange)
        async throws(RegistryError)
    {
        try await upload.takeOver()
        if let range = admitted.request.headers["Content-Range"] { try check(range, upload, admitted) }
        guard let body = admitted.request.upload else { return }
        try await upload.expect(admitted.request.bodyLength ?? 0)
        while true {
            let part: ByteBuffer?
            do throws(UploadFailure) { part = try await body.next() } catch {
                // The received bytes are kept, so the client can query the offset and resume.
                try await upload.flush()
                let status = error == .stalled ? Status.requestTimeout : .badRequest
                throw RegistryError(status, .blobUploadInvalid, "\(error)")
            }
            guard let part else { return try await upload.flush() }
            try await upload.append(part)
        }
    }

    /// Throws unless a chunk starts at the upload's current offset.
    private func check(
        _ text: String, _ upload: any BlobUpload, _ admitted: AdmittedChange
    ) throws(RegistryError) {
        let digits = text.hasPrefix("bytes ") ? text.dropFirst(6) : text[...]
        let ends = digits.prefix { $0 != "/" }.split(separator: "-", omittingEmptySubsequences: false)
        guard ends.count == 2, let first = DecimalNumber.parse(ends[0].utf8),
            let last = DecimalNumber.parse(ends[1].utf8), first <= last
        else {
            throw RegistryError(
                .badRequest, .blobUploadInvalid,
                "invalid Content-Range \(QuotedText(text)): expected <first>-<last>")
        }
        guard first == upload.count else {
            var headers = Headers()
            addProgress(to: &headers, upload, admitted)
            throw RegistryError(
                .rangeNotSatisfiable, .blobUploadInvalid,
                "the chunk begins at byte \(first), but the upload is at byte \(upload.count)",
                headers: headers)
        }
        if let length = admitted.request.bodyLength, length - 1 != last - first {
            throw RegistryError(
                .badRequest, .sizeInvalid,
                "Content-Range is \(first)-\(last), but the body length is \(length)")
        }
    }

    func progress(_ upload: any BlobUpload, _ admitted: AdmittedChange, _ status: Status) -> Response {
        var response = Response(status: status)
        addProgress(to: &response.headers, upload, admitted)
        return response
    }

    /// Adds the headers that give the upload's URL and progress.
    private func addProgress(to headers: inout Headers, _ upload: any BlobUpload, _ admitted: AdmittedChange)
    {
        headers.add("Location", admitted.location("blobs/uploads/\(upload.id)"))
        headers.add("Range", "0-\(max(0, upload.count - 1))")
        headers.add("Docker-Upload-UUID", "\(upload.id)")
    }
}

extension RegistryError {
    static let tooManyUploads = RegistryError(
        .tooManyRequests, .tooManyRequests,
        "\(UploadSessions.atMost) uploads are already in progress on this node; try again later",
        headers: ["Retry-After": "10"])
}

extension Request {
    /// The body length, if the client announced it.
    var bodyLength: Int64? { headers["Content-Length"].flatMap { DecimalNumber.parse($0.utf8) } }
}
