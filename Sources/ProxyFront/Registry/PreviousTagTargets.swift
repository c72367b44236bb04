import ChunkStore
import OCI
import PullThrough
import RegistryCore
import Support

/// Tracks the previous targets of moved tags. Revalidating a tag moves it without fetching any layers, so if
/// the upstream then becomes unreachable, the previous image can be served instead.
struct PreviousTagTargets {
    let manifestStore: ManifestStore
    let repository: Repository

    private var coordinator: FetchCoordinator { manifestStore.coordinator }

    /// Records the upstream's new digest for a tag that pointed to `last`. Once the new image has been fully
    /// cached, machines run it, so the previous image is never substituted again, even after eviction.
    func note(_ tag: Tag, from last: Reference, to digest: Digest) async {
        guard digest != last.digest else {
            if await previous(tag) != nil, await isPullable(digest) { await forget(tag) }
            return
        }
        guard await isPullable(last.digest) else { return }
        var previous = last
        previous.name = repository.previousName(of: tag)
        await manifestStore.set(previous)
    }

    func forget(_ tag: Tag) async {
        guard let previous = await previous(tag) else { return }
        // A failure is harmless: the remaining entry is an image that the tag did point to.
        _ = try? await coordinator.store.removeReference(previous.name)
    }

    private func previous(_ tag: Tag) async -> Reference? {
        try? await coordinator.store.reference(repository.previousName(of: tag))
    }

    /// Returns the image to serve instead of the tag's `current` target, with the tag's reference to it. Returns nil if
    /// the previous image is no better, or if `current` came from an import or from peers' statements.
    func substitute(for current: Reference, of tag: Tag) async -> (tag: Reference, image: NamedContent)? {
        guard case .upstream = current.origin, let previous = await previous(tag),
            previous.digest != current.digest,
            // A removed image has no link. The client is known to have access to the visibility of `current`.
            let link = await manifestStore.manifest(repository.referenceName(of: previous.digest)),
            link.reference.access == .public || current.access == .private,
            await !isPullable(current.digest), await isPullable(previous.digest)
        else { return nil }
        return (previous, link)
    }

    private func isPullable(_ digest: Digest) async -> Bool {
        await ImageAvailability(coordinator: coordinator, repository: repository).isPullable(digest)
    }
}
