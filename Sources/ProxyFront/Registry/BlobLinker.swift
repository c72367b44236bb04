import ChunkStore
import Logging
import OCI
import OCIClient
import PullThrough
import RegistryCore
import Support
import Upstream

/// Links already cached content that a client's new manifest lists to the manifest's repository, before any
/// client requests it.
///
/// A client that has a layer from another image does not request it again. Without a link, other clients
/// could not pull that layer from this repository while the upstream is unreachable.
struct BlobLinker: Sendable {
    /// The maximum number of parts examined per image.
    private static let partsAtMost = 500

    private struct Part {
        let descriptor: Descriptor
        /// The manifest that lists the part.
        let lister: Reference
    }

    let source: any RegistrySource
    let access: RepositoryAccess
    let manifestStore: ManifestStore

    private var store: ChunkStore { manifestStore.coordinator.store }

    /// Links the parts of a manifest that are cached under other repositories, once the upstream confirms
    /// them for this one. Child manifests are processed recursively. Public blobs of a public manifest are
    /// skipped, because they are linked on request.
    ///
    /// Sends one request at a time and stops at any failure other than "not found". It waits for the
    /// upstream, so call it in the background.
    /// - Parameters:
    ///   - manifest: the manifest that was just cached for the repository.
    ///   - requester: the identity with which the manifest was fetched.
    func linkParts(of manifest: NamedContent, for admitted: AdmittedRequest, as requester: UpstreamIdentity)
        async
    {
        guard let content = try? await manifest.object.parsedManifest() else { return }
        var parts = Self.parts(of: content, manifest.reference)
        var next = 0
        while next < min(parts.count, Self.partsAtMost) {
            let part = parts[next]
            next += 1
            guard let object = await unlinked(part.descriptor.digest, admitted) else { continue }
            do throws(UpstreamFailure) {
                if MediaType.isManifest(part.descriptor.mediaType) {
                    parts += try await linkManifest(part, object, admitted, as: requester)
                } else {
                    try await linkBlob(part, object, admitted, as: requester)
                }
            } catch {
                guard error.isNotFound else {
                    manifestStore.logger.debug(
                        "failed to add the blobs and manifests listed in \(manifest.reference.name) to its repository: \(error)"
                    )
                    return
                }
            }
        }
    }

    private static func parts(of manifest: Manifest, _ reference: Reference) -> [Part] {
        manifest.children.prefix(partsAtMost).map { Part(descriptor: $0, lister: reference) }
    }

    /// Returns the object if it is cached but not linked to the repository.
    private func unlinked(_ digest: Digest, _ admitted: AdmittedRequest) async -> StoredObject? {
        let repository = admitted.repository
        do {
            // The order matters: a download that finishes in between adds both the object and the link.
            guard let link = try await access.links.confirmable(digest, for: admitted),
                try await store.reference(repository.referenceName(of: digest)) == nil
            else { return nil }
            return try await link.openVerified()
        } catch {
            manifestStore.logger.error("failed to read \(repository)@\(digest) from the store: \(error)")
            return nil
        }
    }

    /// Returns whether both a part and its manifest are public, in which case the upstream need not be
    /// queried.
    private func isOpen(_ part: Part, _ admitted: AdmittedRequest) async -> Bool {
        guard part.lister.access == .public else { return false }
        return (try? await access.links.publicLink(to: part.descriptor.digest, for: admitted)) != nil
    }

    private func linkBlob(
        _ part: Part, _ object: StoredObject, _ admitted: AdmittedRequest, as requester: UpstreamIdentity
    ) async throws(UpstreamFailure) {
        guard await !isOpen(part, admitted) else { return }
        let (digest, repository) = (part.descriptor.digest, admitted.repository)
        let metadata = try await source.headBlob(digest, of: repository, as: requester)
        guard metadata.isOf(digest, size: object.size) else { return }
        _ = await manifestStore.link(
            digest, size: object.size, in: repository, access: access.learn(metadata.access, of: repository),
            origin: .upstream(repository.registry.text))
    }

    /// - Returns: the parts of the manifest, if it was linked.
    private func linkManifest(
        _ part: Part, _ object: StoredObject, _ admitted: AdmittedRequest, as requester: UpstreamIdentity
    ) async throws(UpstreamFailure) -> [Part] {
        let (digest, repository) = (part.descriptor.digest, admitted.repository)
        var (type, given, origin) = (part.descriptor.mediaType, part.lister.access, part.lister.origin)
        if await !isOpen(part, admitted) {
            let metadata = try await source.head(.digest(digest), of: repository, accept: [], as: requester)
            guard metadata.isOfManifest, metadata.digest == nil || metadata.digest == digest else {
                return []
            }
            (type, given, origin) = (
                metadata.mediaType, access.learn(metadata.access, of: repository), .upstream(metadata.origin)
            )
        }
        let linked = await manifestStore.link(
            object, as: digest, in: repository, type: type, access: given, origin: origin)
        return linked.map { Self.parts(of: $0.content, $0.link) } ?? []
    }
}
