import ChunkStore
import HTTPFront
import NIOCore
import OCI
import PullThrough
import RegistryCore
import Replication
import Support
import Upstream

/// Blob uploads: monolithic, chunked, or mounted from another repository of this node.
extension HostedEndpoint {
    package func begin(
        _ beginning: HostedRequest.Beginning, _ admitted: AdmittedChange
    ) async throws(RegistryError) -> Response {
        if let digest = beginning.mount, try await mount(digest, from: beginning.from, admitted) {
            return created("blobs/\(digest)", digest, admitted)
        }
        try await checkQuota(admitted, adding: 0)
        let algorithm = beginning.digest?.algorithm ?? beginning.algorithm
        guard let session = uploads.begin(for: admitted.repository, algorithm) else {
            throw RegistryError(
                .tooManyRequests, .tooManyRequests,
                "\(UploadSessions.atMost) uploads are already in progress on this node; try again later",
                headers: ["Retry-After": "10"])
        }
        guard let digest = beginning.digest,
            admitted.request.upload != nil || digest == Digest(digest.algorithm, of: [])
        else {
            return progress(session, admitted, .accepted)
        }
        do throws(RegistryError) { return try await finish(session, as: digest, admitted) } catch {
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
        do { return try await mount(digest, in: source, admitted) } catch { throw refusal(error, admitted) }
    }

    /// - Returns: false when no repository from which the client may pull has the blob.
    func mount(_ digest: Digest, in source: Repository?, _ admitted: AdmittedChange) async throws -> Bool {
        let link = try await rights.links.mountable(digest, from: source, by: admitted.request) {
            repository in
            if repository == admitted.repository { return true }
            return (try? await rights.obey(.image(repository, tag: nil, digest: digest))) != nil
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

    /// Calls `body` with the references that a blob is to be stored under. If the repository has a manifest with the
    /// same digest, its link stays as it is.
    /// - Parameter body: stores the blob and returns its size.
    @discardableResult
    private func linking(
        _ digest: Digest, size: Int64, source: Visibility = .public, _ admitted: AdmittedChange,
        _ body: ([Reference]) async throws -> Int64
    ) async throws -> Int64 {
        let references = await references(to: digest, size: size, source: source, admitted)
        func link() async throws -> Int64 {
            guard let link = try await store.reference(admitted.repository.referenceName(of: digest)),
                link.isOfManifest
            else { return try await body(references) }
            return try await body(references.map { $0.name == link.name ? link : $0 })
        }
        // If a hosted manifest is pushed at the same time, `addBlob` restores its link.
        guard admitted.registry.isExternal else {
            return try await content.addBlob(digest, to: admitted.repository, store: link)
        }
        // Larger blobs cannot be manifests, and syncing them would hold the lock for long.
        guard size <= Manifest.limit else { return try await body(references) }
        return try await alone(admitted.repository) { () async throws(any Error) -> Int64 in try await link()
        }
    }

    func session(_ id: String, _ admitted: AdmittedChange) async throws(RegistryError)
        -> UploadSession
    {
        do {
            if let session = try await uploads.find(id, in: admitted.repository) { return session }
        } catch {
            throw refusal(error, admitted)
        }
        throw Self.unknownUpload
    }

    static let unknownUpload = RegistryError(
        .notFound, .blobUploadUnknown, "the upload does not exist or has expired; restart the blob upload")

    package func append(to id: String, _ admitted: AdmittedChange) async throws(RegistryError) -> Response {
        let session = try await session(id, admitted)
        _ = try await receive(into: session, admitted)
        return progress(session, admitted, .accepted)
    }

    package func finish(
        _ id: String, as digest: Digest, _ admitted: AdmittedChange
    ) async throws(RegistryError) -> Response {
        try await finish(try await session(id, admitted), as: digest, admitted)
    }

    private func finish(
        _ session: UploadSession, as digest: Digest, _ admitted: AdmittedChange
    ) async throws(RegistryError) -> Response {
        let writer = try await receive(into: session, admitted)
        uploads.forget(session)
        let size: Int64
        do {
            size = try await linking(digest, size: session.count, admitted) { references in
                try await session.finish(as: digest, references, by: writer)
            }
        } catch {
            throw refusal(error, admitted)
        }
        logger.debug("\(admitted.repository)@\(digest) was pushed: \(size) bytes")
        return created("blobs/\(digest)", digest, admitted)
    }

    /// Appends the request body to the upload.
    /// - Returns: the writer number with which to finish the session.
    private func receive(
        into session: UploadSession, _ admitted: AdmittedChange
    ) async throws(RegistryError) -> Int {
        let (writer, count) = await session.takeOver()
        if let range = admitted.request.headers["Content-Range"] {
            try check(range, from: count, session, admitted)
        }
        guard let upload = admitted.request.upload else { return writer }
        try await makeSure(of: admitted.request.bodyLength ?? 0, for: session, admitted)
        var looked = count
        while true {
            let part: ByteBuffer?
            do throws(UploadFailure) { part = try await upload.next() } catch {
                // The received bytes are kept, so the client can query the offset and resume.
                let status = error == .stalled ? Status.requestTimeout : .badRequest
                throw RegistryError(status, .blobUploadInvalid, "\(error)")
            }
            guard let part else { return writer }
            do { try await session.append(part, by: writer) } catch {
                if error is UploadSession.Ended { throw Self.unknownUpload }
                // On a full disk, the partial upload would take space from others.
                if case StoreError.noSpace = error {
                    await uploads.cancel(session)
                } else {
                    await uploads.park(session)
                }
                throw refusal(error, admitted)
            }
            if session.count - looked >= 64 << 20 {
                looked = session.count
                try await makeSure(of: 0, for: session, admitted)
            }
        }
    }

    /// Cancels an upload that does not fit, so that its bytes do not take space from others.
    private func makeSure(
        of bytes: Int64, for session: UploadSession, _ admitted: AdmittedChange
    ) async throws(RegistryError) {
        do throws(RegistryError) {
            try await checkQuota(admitted, adding: bytes)
            let (total, isOverflow) = session.count.addingReportingOverflow(bytes)
            if bytes > MemoryBudget.smallInputSize, await !store.couldHold(isOverflow ? .max : total) {
                throw refusal(StoreError.noSpace, admitted)
            }
        } catch {
            await uploads.cancel(session)
            throw error
        }
    }

    /// Throws unless a chunk starts at the upload's current offset.
    private func check(
        _ text: String, from count: Int64, _ session: UploadSession, _ admitted: AdmittedChange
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
        guard first == count else {
            var headers = Headers()
            mark(&headers, session, admitted)
            throw RegistryError(
                .rangeNotSatisfiable, .blobUploadInvalid,
                "the chunk begins at byte \(first), but the upload is at byte \(count)", headers: headers)
        }
        if let length = admitted.request.bodyLength, length - 1 != last - first {
            throw RegistryError(
                .badRequest, .sizeInvalid,
                "Content-Range is \(first)-\(last), but the body length is \(length)")
        }
    }

    package func progress(_ session: UploadSession, _ admitted: AdmittedChange, _ status: Status) -> Response
    {
        var response = Response(status: status)
        mark(&response.headers, session, admitted)
        return response
    }

    /// Adds the headers that give the upload's URL and progress.
    private func mark(_ headers: inout Headers, _ session: UploadSession, _ admitted: AdmittedChange) {
        headers.add("Location", admitted.location("blobs/uploads/\(session.id)"))
        headers.add("Range", "0-\(max(0, session.count - 1))")
        headers.add("Docker-Upload-UUID", "\(session.id)")
    }
}

extension Request {
    /// The body length, if the client announced it.
    var bodyLength: Int64? { headers["Content-Length"].flatMap { DecimalNumber.parse($0.utf8) } }
}
