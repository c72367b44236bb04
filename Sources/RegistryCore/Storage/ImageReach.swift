import ChunkStore
import OCI
import Support

extension ChunkStore {
    /// Makes the pin of an image retain all of its content, whether cached now or later: its manifest, the
    /// manifests in its index, their configs and layers, and its signatures, attestations and SBOMs.
    public func keepPinnedImagesWhole() {
        setPinReach { [weak self] pinned in
            guard let self else { return [] }
            let images = pinned.filter(\.isManifest)
            var manifests = images.map(\.digest)
            for image in images {
                guard let repository = image.repository else { continue }
                manifests += (try? await attachments(of: image.digest, in: repository)) ?? []
            }
            // Clients resolve a tag to its digest and then request the manifest by digest.
            return await contents(ofManifests: manifests).union(manifests)
        }
    }

    /// Returns every digest that the manifests among `references` list, following all cached indexes.
    public func contents(ofImages references: [Reference]) async -> Set<Digest> {
        await contents(ofManifests: references.filter(\.isManifest).map(\.digest))
    }

    private func contents(ofManifests manifests: [Digest]) async -> Set<Digest> {
        var reached: Set<Digest> = []
        var read: Set<Digest> = []
        var waiting = manifests
        while let digest = waiting.popLast() {
            guard read.insert(digest).inserted, let manifest = try? await parsedManifest(digest) else {
                continue
            }
            for child in manifest.children {
                reached.insert(child.digest)
                if MediaType.isManifest(child.mediaType) { waiting.append(child.digest) }
            }
        }
        return reached
    }
}

extension Reference {
    /// Whether this is an image tag or a link to a manifest.
    fileprivate var isManifest: Bool {
        name.text.hasPrefix(Repository.prefix) && contentType != MediaType.octets
    }

    /// The repository of an image tag or link.
    fileprivate var repository: Repository? {
        let parts = name.text.split(separator: "/", maxSplits: 2)
        guard parts.count == 3 else { return nil }
        return try? Repository(
            RegistryHost(parts[1]), RepositoryName(parts[2].prefix { $0 != "@" && $0 != ":" }))
    }
}
