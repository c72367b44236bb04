import Access
import ChunkStore
import HTTPFront
import HostedLog
import Logging
import OCI
import PullThrough
import RegistryCore
import Replication
import Routing
import Support

/// Handles pushes and deletions in hosted registries (OCI distribution specification 1.1, "Push" and "Content
/// Management").
///
/// 201 is sent only once the content is on disk, and for a manifest only once it is replicated. 202 acknowledges received upload bytes, which survive a
/// clean shutdown in full, and a crash as far as the store has synced them.
package final class PushEndpoint: Sendable {
    package let coordinator: FetchCoordinator
    package let manifestStore: ManifestStore
    package let rights: RepositoryAccess
    package let directory: RegistryDirectory
    let service: HostingService
    /// The pushes queued for upstream registries.
    package let pushes: PushQueue
    /// The credentials that an upstream registry has confirmed for pushing.
    let pushers: VerifiedCredentialCache
    let audit: any AuditLog
    package let logger: Logger

    package var store: ChunkStore { coordinator.store }
    package var uploads: UploadSessions { service.uploads }
    package var content: ReplicatedContent { service.content }

    package init(
        directory: RegistryDirectory, manifestStore: ManifestStore, rights: RepositoryAccess,
        pushers: VerifiedCredentialCache, service: HostingService, pushes: PushQueue, audit: any AuditLog,
        logger: Logger
    ) {
        (self.rights, self.pushes) = (rights, pushes)
        (self.directory, self.manifestStore, coordinator) = (
            directory, manifestStore, manifestStore.coordinator
        )
        (self.pushers, self.audit, self.logger) = (pushers, audit, logger)
        self.service = service
    }

    package func answer(_ admitted: AdmittedChange) async -> Response {
        let name = admitted.repository.description
        do throws(RegistryError) {
            _ = try await pusher(admitted)
            // Until here, a password for the upstream registry may be invented.
            admitted.request.upload?.admit()
            switch admitted.asked.action {
            case .begin(let beginning): return try await begin(beginning, admitted)
            case .status(let id): return progress(try await upload(id, admitted), admitted, .noContent)
            case .append(let id): return try await append(to: id, admitted)
            case .finish(let id, let digest): return try await finish(id, as: digest, admitted)
            case .cancel(let id):
                var upload = try await upload(id, admitted)
                try await upload.cancel()
                return Response(status: .noContent)
            case .putManifest(let reference, let tags): return try await put(reference, tags: tags, admitted)
            case .deleteManifest(.tag(let tag)):
                return try await delete(.tag(repository: name, tag.text), admitted)
            case .deleteManifest(.digest(let digest)):
                return try await delete(.manifest(repository: name, digest), admitted)
            case .applyDelta(let digest, let upload):
                return try await apply(delta: upload, as: digest, admitted)
            case .deleteBlob(let digest): return try await delete(.blob(repository: name, digest), admitted)
            }
        } catch {
            if error.status.code == 507 { await service.pushWasRefused(to: admitted.repository) }
            if error.code == .denied {
                audit.record(
                    AuditEvent(
                        .deny, "\(admitted.repository)", client: admitted.request.client,
                        reason: error.message))
            }
            return error.response
        }
    }

    /// Runs `body` under the repository's write lock.
    func withWriteLock<Value: Sendable>(
        _ repository: Repository, _ body: () async throws -> Value
    ) async throws -> Value {
        let locks = uploads.repositoryLocks
        return try await locks[Int(UInt(bitPattern: repository.hashValue) % UInt(locks.count))].locked(body)
    }

    package func record(
        _ action: AuditEvent.Action, _ subject: String, _ admitted: AdmittedChange, digest: Digest? = nil
    ) {
        audit.record(
            AuditEvent(
                action, subject, client: admitted.request.client, reason: admitted.admission.user,
                digest: digest.map { "\($0)" }))
    }

    // MARK: responses and references

    func created(_ location: String, _ digest: Digest, _ admitted: AdmittedChange) -> Response {
        Response(
            status: Status(201),
            headers: ["Location": admitted.location(location), "Docker-Content-Digest": "\(digest)"])
    }

    /// Returns the repository's link to a blob.
    package func reference(to digest: Digest, size: Int64, in repository: Repository) -> Reference {
        repository.link(to: HostedBlob(digest, size: size), time: coordinator.clock.milliseconds())
    }

    /// Returns the client error for a failed change.
    package func refusal(_ error: any Error, _ admitted: AdmittedChange) -> RegistryError {
        service.refusal(error, in: admitted.repository)
    }

    // MARK: quota

    /// - Parameter bytes: the number of bytes expected in addition to the uploads in progress.
    func checkQuota(_ admitted: AdmittedChange, adding bytes: Int64) async throws(RegistryError) {
        try await service.checkQuota(of: admitted.registry, adding: bytes, to: admitted.repository)
    }
}
