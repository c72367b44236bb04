import ChunkStore
import DeltaTransfer
import HTTPFront
import NIOCore
import OCI
import RegistryCore
import Replication
import Support

/// Layers that another node pushes as deltas (docs/hosting/reference/caching.md).
extension PushEndpoint {
    /// Rebuilds a layer from a delta that was uploaded as a blob. The response is 202 while that is in progress, and
    /// the client repeats the request.
    func apply(delta: Digest, as digest: Digest, _ admitted: AdmittedChange) async throws(RegistryError)
        -> Response
    {
        guard let deltas = service.deltas, deltas.sender.isEnabled else { throw .unknownEndpoint }
        let links = rights.links
        @Sendable func link(_ digest: Digest) async throws -> ReadableLink? {
            try await links.mountable(digest, from: admitted.repository, by: admitted.request) { _ in true }
        }
        if (try? await link(digest)) != nil { return created("blobs/\(digest)", digest, admitted) }
        guard let object = try? await link(delta)?.openVerified() else {
            throw RegistryError(.notFound, .blobUnknown, "the delta \(delta) was not uploaded to this node")
        }
        let key = "\(admitted.repository)@\(digest)@\(delta)"
        let outcome = try? await service.pushedDeltas.run(key, within: .seconds(10)) { [self] in
            let failure = await rebuild(digest, from: object, with: deltas, admitted) {
                try await link($0) != nil
            }
            await content.hosted.releaseUploads {
                $0.blob.digest == delta && $0.repository == admitted.repository.description
            }
            return failure
        }
        guard let (failure, _) = outcome else { return Response(status: .accepted) }
        if let failure { throw failure }
        return created("blobs/\(digest)", digest, admitted)
    }

    private func rebuild(
        _ digest: Digest, from delta: StoredObject, with deltas: DeltaService, _ admitted: AdmittedChange,
        mayRead: (Digest) async throws -> Bool
    ) async -> RegistryError? {
        guard let session = uploads.begin(for: admitted.repository, digest.algorithm) else {
            return .tooManyUploads
        }
        var upload = local(session, admitted)
        await upload.takeOver()
        do {
            try await deltas.apply(
                delta, for: digest, mayRead: mayRead, expect: { try await upload.expect($0) },
                write: { try await upload.append(ByteBuffer(bytes: $0)) })
            try await upload.finish(as: digest)
            return nil
        } catch {
            await uploads.cancel(session)
            return error as? RegistryError
                ?? RegistryError(
                    .badRequest, .blobUploadInvalid,
                    "the delta cannot be applied: \(error); push the layer itself")
        }
    }
}
