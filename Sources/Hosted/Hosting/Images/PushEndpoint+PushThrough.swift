import Access
import ChunkStore
import OCI
import PullThrough
import RegistryCore
import Replication
import Support
import Upstream

/// Push-through: pushes for registries that this node mirrors (docs/hosting/hosting.md).
extension PushEndpoint {
    /// Returns the identity with which a push is delivered. A client's own credentials must be confirmed by
    /// the registry to allow pushing.
    func pusher(_ admitted: AdmittedChange) async throws(RegistryError) -> UpstreamIdentity {
        guard !admitted.admission.mayPush, let credential = admitted.credential else { return .node }
        let (repository, pushes) = (admitted.repository, pushes)
        let isVerified = await pushers.admits(
            credential, to: repository, client: admitted.request.client
        ) { () async throws(UpstreamFailure) in
            guard let connection = pushes.connection(repository.registry) else {
                throw .unreachable(
                    upstream: repository.registry.text, reason: "the registry is not configured")
            }
            try await connection.provePush(to: repository.name, with: credential)
        }
        guard isVerified else {
            throw RegistryError(
                AccessDenial.unauthorized(
                    reason:
                        "these credentials match no user or token of this node, and \(repository.registry) did not confirm "
                        + "that they may push to \(repository.name): it rejected them, does not check credentials, or is unreachable"
                ))
        }
        return .client(credential)
    }

    /// Returns the references for an uploaded blob. A blob for an upstream registry is retained until it is
    /// delivered.
    /// - Parameter source: the visibility of the link from which the blob is mounted. Private content stays
    ///   private.
    package func references(
        to digest: Digest, size: Int64, source: Visibility, _ admitted: AdmittedChange
    ) async -> [Reference] {
        var link = reference(to: digest, size: size, in: admitted.repository)
        guard admitted.registry.isExternal, let name = admitted.repository.pushName(of: digest) else {
            return [link]
        }
        var kept = link
        (kept.name, kept.origin) = (name, .imported)
        if source == .public { link.access = await accessClass(of: admitted.repository) }
        return [link, kept]
    }

    /// Returns the visibility of pushed content. Content pushed to a public repository is public, so that it
    /// can be pulled while it is queued. Unless the registry is unreachable, it must confirm that the
    /// repository is still public.
    private func accessClass(of repository: Repository) async -> Visibility {
        let links = try? await store.references(
            prefix: "\(Repository.prefix)\(repository)@", after: "", limit: 200)
        guard let link = links?.first(where: { $0.isOfManifest && $0.access == .public }),
            !rights.isClosed(repository)
        else { return .private }
        return await pushes.registryWithholds(link.digest, in: repository) ? .private : .public
    }

    /// Ensures that every blob of a manifest is either protected from eviction here or already in the
    /// registry. Blobs of other repositories count only if the pusher may pull them.
    private func secureBlobs(
        of manifest: Manifest, as identity: UpstreamIdentity, _ admitted: AdmittedChange
    ) async throws(RegistryError) {
        let repository = admitted.repository
        for part in manifest.pushedBlobs {
            do {
                if try await protect(part.digest, in: repository) { continue }
                if try await mount(part.digest, in: nil, admitted) { continue }
            } catch {
                throw refusal(error, admitted)
            }
            guard await pushes.registryMayHave(part, in: repository, as: identity) else {
                throw RegistryError(
                    HostingRefusal.missingBlob(part.digest, repository: repository.description))
            }
        }
    }

    /// Protects a blob of the repository from eviction until it is delivered.
    /// - Returns: false when the repository has no such blob here.
    private func protect(_ digest: Digest, in repository: Repository) async throws -> Bool {
        guard let name = repository.pushName(of: digest) else { return false }
        if try await store.reference(name) != nil { return true }
        guard var link = try await store.reference(repository.referenceName(of: digest)) else { return false }
        (link.name, link.origin, link.access, link.learned) = (
            name, .imported, .private, coordinator.clock.now
        )
        do { try await store.setReference(link) } catch StoreError.unknownDigest { return false }
        return true
    }

    /// Stores a manifest, delivers it to its registry, and points its tags to it on this node.
    /// - Returns: whether the push is still queued.
    func pushThrough(
        _ bytes: [UInt8], as digest: Digest, _ manifest: Manifest, type: String, tags: [Tag],
        _ admitted: AdmittedChange
    ) async throws(RegistryError) -> Bool {
        let repository = admitted.repository
        let identity = try await pusher(admitted)
        try await secureBlobs(of: manifest, as: identity, admitted)
        let verifiedManifest = VerifiedManifest(
            digest: digest, bytes: bytes, mediaType: type, content: manifest,
            access: await accessClass(of: repository),
            origin: .upstream(repository.registry.text))
        let locations = tags.isEmpty ? [ManifestReference.digest(digest)] : tags.map { .tag($0) }
        let link = repository.referenceName(of: digest)
        let wasCached: Bool
        let waiting: [PushQueue.Waiting]
        do {
            wasCached = try await store.reference(link) != nil
            waiting = try await withWriteLock(repository) {
                try await pushes.logins.keeping(identity) { login in
                    var waiting: [Reference] = []
                    for location in locations {
                        waiting += [
                            PendingPush.reference(
                                try await pushes.nextNumber(), repository, location, to: digest,
                                size: Int64(bytes.count), type: type, login: login, at: coordinator.clock.now)
                        ].compactMap(\.self)
                    }
                    let references =
                        manifestStore.references(to: verifiedManifest, in: repository) + waiting
                    try await store.keep(bytes, expecting: digest, references: references, sync: true)
                    return pushes.add(waiting, blobs: Set(manifest.children.map(\.digest)))
                }
            }
        } catch {
            throw refusal(error, admitted)
        }
        let outcome = await pushes.deliver(waiting)
        do {
            if case .refused(let reason) = outcome {
                let subject = manifest.subject.map { repository.subjectName(of: digest, subject: $0.digest) }
                if !wasCached {
                    for case let name? in [link, subject] { try await store.removeReference(name) }
                }
                throw reason
            }
            for push in waiting.map(\.push) { try await pushes.show(push) }
        } catch {
            throw error as? RegistryError ?? refusal(error, admitted)
        }
        if case .delivered = outcome { return false }
        return true
    }
}
