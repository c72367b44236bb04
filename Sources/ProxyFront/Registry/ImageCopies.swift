import Access
import ChunkStore
import OCI
import PullThrough
import RegistryCore
import Routing
import Support

/// Receives copies of the manifests and blobs of mirrored repositories.
struct ImageCopies: Sendable {
    let directory: RegistryDirectory
    let policy: any PolicyControl
    let manifestStore: ManifestStore

    var coordinator: FetchCoordinator { manifestStore.coordinator }

    /// The parts of a name such as `oci/docker.io/library/nginx:1.27` or `oci-tags/docker.io/library/nginx`.
    private struct Name {
        let repository: Repository
        var tag: Tag?
        /// Set only for a link.
        var digest: Digest?

        init?(_ name: ReferenceName) {
            let prefixes = [Repository.prefix, Repository.tagsPrefix, Repository.referrersPrefix]
            guard let prefix = prefixes.first(where: name.text.hasPrefix) else { return nil }
            let text = Repository.prefix + name.text.dropFirst(prefix.count)
            guard let key = RepositoryKey(text + "@"), let repository = key.value else { return nil }
            self.repository = repository
            guard prefix == Repository.prefix else { return }
            guard let reference = try? ManifestReference(parsing: text.dropFirst(key.repository.count + 1)),
                repository.referenceName(of: reference) == name
            else { return nil }
            switch reference {
            case .tag(let tag): self.tag = tag
            case .digest(let digest): self.digest = digest
            }
        }
    }

    func kind(of name: ReferenceName) -> CopyKind? {
        guard let name = Name(name), let upstream = try? directory.known(name.repository.registry.text),
            upstream.host == name.repository.registry, upstream.hosted == nil
        else { return nil }
        if !policy.allowsAll,
            case .now(.deny) = policy.verdict(on: .image(name.repository, tag: name.tag, digest: name.digest))
        {
            return nil
        }
        return name.digest == nil ? .statement : .content
    }

    func receive(_ offered: Reference, from source: CopySource) async throws -> CopyOutcome {
        guard let name = Name(offered.name), let digest = name.digest else { return .refused }
        guard !offered.isOfManifest else {
            return try await receive(manifest: offered, digest, in: name.repository, from: source)
        }
        guard digest == offered.digest else { return .refused }
        let now = coordinator.clock.now
        let link = Reference(
            name: offered.name, digest: digest, size: offered.size, learned: now, checked: now,
            origin: source.origin, contentType: MediaType.octets, verified: .verified, access: offered.access)
        // A digest grants nothing: a neighbor gets a name for private bytes only by sending them.
        if try await coordinator.store.access(of: digest) == .public {
            try await coordinator.store.setReference(link)
            return .stored
        }
        return try await source.ingest(offered) { ingest in
            guard try await coordinator.store.reference(link.name) == nil else { return .held }
            _ = try await ingest.publish([link], isGrouped: true)
            coordinator.audit.record(.stored(link, digest: digest))
            return .stored
        }
    }

    private func receive(
        manifest offered: Reference, _ digest: Digest, in repository: Repository, from source: CopySource
    ) async throws -> CopyOutcome {
        let bytes = try await source.bytes(of: offered, limit: Manifest.limit)
        guard Digest(ofManifest: bytes, expecting: digest) == digest else {
            throw source.reject("sent data that does not match \(repository)@\(digest)")
        }
        let reservation = await MemoryBudget.parsing.reserve(forInputOf: offered.size)
        defer { reservation?.release() }
        let (content, type) = (try? Manifest(parsing: bytes), offered.contentType ?? MediaType.octets)
        // Only the neighbor's word would make this a manifest of some type.
        guard content != nil || source.isTrusted else { return .refused }
        let manifest = VerifiedManifest(
            digest: digest, bytes: bytes, mediaType: content?.type(told: type) ?? type, content: content,
            access: offered.access, origin: source.origin)
        var references: [Reference] = []
        for reference in manifestStore.references(to: manifest, in: repository)
        // The name under a subject adds the manifest to that image's list of referrers.
        where source.isTrusted || !reference.name.text.hasPrefix(Repository.subjectsPrefix) {
            if try await coordinator.store.reference(reference.name) == nil { references.append(reference) }
        }
        guard let link = references.first, link.name == offered.name else { return .held }
        try await coordinator.store.keep(bytes, expecting: manifest.blob, references: references, sync: false)
        coordinator.audit.record(.stored(link, digest: link.digest))
        return .stored
    }
}
