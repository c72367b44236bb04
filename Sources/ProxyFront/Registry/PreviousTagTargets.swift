import ChunkStore
import OCI
import PullThrough
import RegistryCore
import Support

/// Tracks the previous targets of moved tags. Revalidating a tag moves it without fetching any layers, so if
/// the upstream then becomes unreachable, the previous image can be served instead.
struct PreviousTagTargets {
    let manifestStore: ManifestStore
    let availability: ImageAvailability

    private var coordinator: FetchCoordinator { manifestStore.coordinator }
    private var repository: Repository { availability.repository }

    /// Records the upstream's new digest for a tag that pointed to `last`. Once the new image has been
    /// whole, machines run it, so the previous image is never substituted again, even after eviction.
    func note(_ tag: Tag, from last: Reference, to digest: Digest) async {
        guard digest != last.digest else {
            if await previous(tag) != nil, await availability.platforms(of: digest).isWhole {
                await forget(tag)
            }
            return
        }
        let platforms = await availability.platforms(of: last.digest)
        guard !platforms.isEmpty else { return }
        if !platforms.isWhole, let kept = await previous(tag),
            platforms.isLesserRebuild(of: await availability.platforms(of: kept.digest))
        {
            return
        }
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
            await availability.prefers(previous.digest, to: availability.platforms(of: current.digest))
        else { return nil }
        return (previous, link)
    }
}
