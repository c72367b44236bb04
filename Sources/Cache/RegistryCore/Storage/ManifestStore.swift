import Access
import ChunkStore
import Logging
import OCI
import PullThrough
import Support

/// An in-memory manifest that has been verified against the request for it.
package struct VerifiedManifest: Sendable {
    /// The digest by which clients request the manifest.
    package let digest: Digest
    package let bytes: [UInt8]
    package let mediaType: String
    /// Nil if the bytes do not parse as a manifest and were verified only by their digest.
    package let content: Manifest?
    package let access: Visibility
    package let origin: Origin
    /// When the tag that led to the manifest last changed, if another node hosts it.
    package var tagTime: Int64?

    package init(
        digest: Digest, bytes: [UInt8], mediaType: String, content: Manifest?, access: Visibility,
        origin: Origin, tagTime: Int64? = nil
    ) {
        self.tagTime = tagTime
        self.digest = digest
        self.bytes = bytes
        self.mediaType = mediaType
        self.content = content
        self.access = access
        self.origin = origin
    }

    /// The digest of the bytes, which the store uses. It differs from `digest` for a signed manifest.
    package var blob: Digest {
        mediaType == MediaType.dockerSchema1Signed ? Digest(digest.algorithm, of: bytes) : digest
    }
}

/// Reads and writes manifests and their references in the store (Sources/Cache/registry-format.md).
package struct ManifestStore: Sendable {
    package let coordinator: FetchCoordinator
    /// The pushes queued for upstream registries.
    package var pushes: (any QueuedPushes)?
    package let logger: Logger

    package init(coordinator: FetchCoordinator, pushes: (any QueuedPushes)? = nil, logger: Logger) {
        self.coordinator = coordinator
        self.pushes = pushes
        self.logger = logger
    }

    /// The maximum number of parts recorded per manifest. Further parts are requested from the upstream as if
    /// unlisted.
    private static let partsAtMost = 10_000

    private var store: ChunkStore { coordinator.store }

    /// Returns the content cached under a name if it is a manifest.
    package func manifest(_ name: ReferenceName) async -> NamedContent? {
        guard let cached = await coordinator.content(name), cached.reference.isOfManifest else { return nil }
        return cached
    }

    // MARK: names

    /// Returns the repository's link to a manifest, followed by the references for its parts and its subject.
    package func references(to manifest: VerifiedManifest, in repository: Repository) -> [Reference] {
        let now = coordinator.clock.now
        let content = manifest.blob
        func reference(_ name: ReferenceName) -> Reference {
            Reference(
                name: name, digest: content, size: Int64(manifest.bytes.count), learned: now,
                checked: now, origin: manifest.origin, contentType: manifest.mediaType, verified: .verified,
                access: manifest.access)
        }
        var references = [reference(repository.referenceName(of: manifest.digest))]
        // Peers identify a tag's manifest by the digest of its bytes.
        if content != manifest.digest { references.append(reference(repository.referenceName(of: content))) }
        for child in Set(manifest.content?.children.prefix(Self.partsAtMost).map(\.digest) ?? []).sorted() {
            references.append(reference(repository.partName(of: child)))
        }
        if let subject = manifest.content?.subject {
            references.append(
                reference(repository.subjectName(of: manifest.digest, subject: subject.digest)))
        }
        return references
    }

    /// Writes a reference to cached content.
    package func set(_ reference: Reference) async {
        do {
            // The reference is visible on return, so the next request does not query the upstream again.
            try await store.setReference(reference)
        } catch {
            // The only consequence is that the content is linked again later.
            coordinator.logCacheFailure(reference.name, because: error)
        }
    }

    /// Removes a tag that no longer exists upstream.
    package func forget(_ name: ReferenceName) async {
        do {
            guard try await store.removeReference(name) else { return }
            coordinator.copyHints.noteRemoval(of: [name])
            logger.notice("removed \(name) because it no longer exists upstream")
        } catch {
            logger.error("failed to remove \(name), which no longer exists upstream: \(error)")
        }
    }

    /// Returns whether a tag keeps its current target regardless of the upstream.
    package func isPinned(_ name: ReferenceName) async -> Bool {
        if await pushes?.isWaiting(name) == true { return true }
        do { return try await store.isPinned(name) } catch {
            logger.error("failed to check whether \(name) is pinned; treating it as pinned: \(error)")
            return true
        }
    }

    /// Links a repository to a blob that is cached under another repository.
    package func link(
        _ digest: Digest, size: Int64, in repository: Repository, access: Visibility, origin: Origin
    ) async -> Reference {
        let now = coordinator.clock.now
        let link = Reference(
            name: repository.referenceName(of: digest), digest: digest, size: size, learned: now,
            checked: now, origin: origin, contentType: MediaType.octets, verified: .verified, access: access)
        await set(link)
        return link
    }

    /// Links a repository to a manifest that is cached under another repository. The content that the
    /// manifest lists becomes part of the repository.
    /// - Parameter type: the reported media type, which the manifest's content may override.
    /// - Returns: nil if the object is not a manifest.
    package func link(
        _ object: StoredObject, as digest: Digest, in repository: Repository, type: String,
        access: Visibility, origin: Origin
    ) async -> (link: Reference, content: Manifest)? {
        let reservation = await MemoryBudget.parsing.reserve(forInputOf: object.size)
        defer { reservation?.release() }
        guard let bytes = try? await object.wholeBytes(atMost: Manifest.limit),
            let content = try? Manifest(parsing: bytes)
        else { return nil }
        let manifest = VerifiedManifest(
            digest: digest, bytes: bytes, mediaType: content.type(told: type), content: content,
            access: access, origin: origin)
        let references = references(to: manifest, in: repository)
        do {
            try await store.keep(bytes, expecting: manifest.blob, references: references, sync: false)
        } catch {
            coordinator.logCacheFailure(references[0].name, because: error)
        }
        return (references[0], content)
    }

    /// Returns the repository's cached manifest that lists a digest, if there is one.
    package func lister(of digest: Digest, in repository: Repository) async -> Reference? {
        do {
            return try await store.peekReference(repository.partName(of: digest))
        } catch {
            logger.error(
                "failed to read the manifests that reference \(repository)@\(digest) from the store: \(error)"
            )
            return nil
        }
    }

    /// Returns the repository's cached tags that point to one of these manifests, the most recently checked first.
    package func tags(of manifests: [Digest], in repository: Repository) async -> [Tag] {
        let prefix = "\(Repository.prefix)\(repository):"
        var found: [Reference] = []
        for manifest in manifests {
            let references = (try? await store.references(to: manifest)) ?? []
            found += references.filter { $0.name.text.hasPrefix(prefix) }
        }
        return found.sorted { $0.checked > $1.checked }.compactMap {
            try? Tag($0.name.text.dropFirst(prefix.count))
        }
    }

    /// Returns a cached manifest's descriptor for one of its parts, or nil if the manifest cannot be read.
    package func part(_ digest: Digest, listedBy reference: Reference) async -> Descriptor? {
        try? await store.parsedManifest(reference.digest)?.children.first { $0.digest == digest }
    }

    /// Links content cached under another repository to this one without querying the upstream. The client
    /// must be able to read both a manifest of this repository that lists the content and a repository in
    /// which the content is public.
    package func adopted(
        _ digest: Digest, listedBy lister: Reference?, for admitted: AdmittedRequest, isManifest: Bool,
        among links: RepositoryLinks
    ) async -> NamedContent? {
        guard let lister, admitted.admission.includes(lister.access) else { return nil }
        let (repository, access, origin) = (admitted.repository, lister.access, lister.origin)
        do {
            guard let object = try await links.publicLink(to: digest, for: admitted)?.open()
            else { return nil }
            guard isManifest else {
                let link = await link(
                    digest, size: object.size, in: repository, access: access, origin: origin)
                return NamedContent(link, object)
            }
            return await link(
                object, as: digest, in: repository, type: MediaType.octets, access: access, origin: origin
            ).map { NamedContent($0.link, object) }
        } catch {
            logger.error("failed to read \(repository)@\(digest) from the store: \(error)")
            return nil
        }
    }
}

extension ManifestStore {
    /// Returns the cached manifests whose subject is `digest` and that the client may read.
    package func referrers(
        of digest: Digest, in repository: Repository, for admission: Admission
    ) async -> [Descriptor] {
        do {
            let references = try await store.references(prefix: repository.subjectPrefix(digest))
            return try await store.descriptors(of: references.filter { admission.includes($0.access) })
        } catch {
            logger.error("failed to list the referrers of \(repository)@\(digest): \(error)")
            return []
        }
    }
}

extension ChunkStore {
    /// Returns the index descriptors of cached manifests.
    package func descriptors(of manifests: [Reference]) async throws -> [Descriptor] {
        var found: [Descriptor] = []
        for reference in manifests {
            guard let manifest = try? await parsedManifest(reference.digest) else { continue }
            found.append(
                Descriptor(
                    mediaType: reference.contentType ?? MediaType.manifest, digest: reference.digest,
                    size: reference.size, artifactType: manifest.artifactType ?? manifest.config?.mediaType,
                    annotations: manifest.annotations))
        }
        return found
    }
}

extension Reference {
    /// Whether an image reference points to a manifest. Links to blobs have names of the same form.
    package var isOfManifest: Bool { contentType != MediaType.octets }

    /// Whether the reference points to a manifest whose digest covers its signed payload rather than its
    /// bytes.
    package var isOfSignedManifest: Bool { contentType == MediaType.dockerSchema1Signed }
}

extension Manifest {
    /// Returns the media type to serve: the upstream's, unless that is not a manifest type and the content
    /// indicates a better one. It is always a JSON type.
    package func type(told: String) -> String {
        if MediaType.isManifest(told) { return told }
        return [mediaType ?? "", told].first(where: MediaType.isJSON) ?? guess
    }

    private var guess: String { manifests.isEmpty ? MediaType.manifest : MediaType.index }
}
