import ChunkStore
import Content
import PullThrough

/// What tags stood for before they moved. A look at a tag moves it and fetches no layer: should upstream go away then, the
/// image that could be pulled a moment ago is still there to be had.
struct FormerImages {
    let manifestStore: ManifestStore
    let repository: Repository

    private var delivery: Delivery { manifestStore.delivery }

    /// Takes note of what a tag moves away from, unless that would replace a whole image by a part of one.
    func note(_ last: Reference, of tag: Tag) async {
        guard await isPullable(last.digest) else { return }
        var former = last
        former.name = repository.formerName(of: tag)
        await manifestStore.set(former)
    }

    /// The image to serve in the place of `held`, which the tag stands for; nil where that one does as well.
    func substitute(for held: NamedContent, of tag: Tag) async -> NamedContent? {
        guard let former = try? await delivery.store.reference(repository.formerName(of: tag)),
            former.digest != held.reference.digest,
            // An image that was removed has no link. Whoever asks may have what has the class of `held`.
            var link = await manifestStore.manifest(repository.referenceName(of: former.digest)),
            link.reference.access == .public || held.reference.access == .private,
            await !isPullable(held.reference.digest), await isPullable(former.digest)
        else { return nil }
        (link.reference.name, link.reference.checked) = (held.reference.name, former.checked)
        return link
    }

    /// Whether all that a machine of some platform needs of an image can be had without upstream. A manifest that only
    /// other nodes hold counts for all that it lists.
    /// - Parameter depth: indexes that may still be followed.
    private func isPullable(_ digest: Digest, depth: Int = 2) async -> Bool {
        guard let object = try? await delivery.store.object(digest),
            let bytes = try? await object.wholeBytes(atMost: Manifest.limit),
            let manifest = try? Manifest(parsing: bytes)
        else { return false }
        var lacking: [ReferenceName] = []
        for part in manifest.children where part.urls.isEmpty && part.attestedDigest == nil {
            if (try? await delivery.store.access(of: part.digest)) == nil {
                lacking.append(repository.referenceName(of: part.digest))
            } else if manifest.isIndex, depth > 0, await isPullable(part.digest, depth: depth - 1) {
                return true
            }
        }
        let elsewhere = await delivery.peers?.held(lacking, isProvable: true) ?? []
        return manifest.isIndex ? !elsewhere.isEmpty : lacking.allSatisfy(elsewhere.contains)
    }
}
