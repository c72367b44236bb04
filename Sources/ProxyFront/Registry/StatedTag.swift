import ChunkStore
import HTTPFront
import OCI
import PullThrough
import RegistryCore
import Support

/// A tag that the node takes over from a neighbor without a client's request.
struct StatedTag: StatedName {
    let name: ReferenceName
    let repository: Repository
    let tag: Tag
    let manifestStore: ManifestStore

    /// Returns nil unless `name` is the name of a tag.
    init?(_ name: ReferenceName, in coordinator: FetchCoordinator) {
        guard let key = RepositoryKey(name.text), key.isTag, let repository = key.value,
            let tag = try? Tag(name.text.dropFirst(key.repository.count + 1))
        else { return nil }
        (self.name, self.repository, self.tag) = (name, repository, tag)
        manifestStore = ManifestStore(coordinator: coordinator, logger: coordinator.logger)
    }

    var isMutable: Bool { true }
    var isImportable: Bool { true }
    var keepsRefusals: Bool { true }
    var statedLimit: Int64? { Manifest.limit }

    /// A pinned tag is never revalidated, so even its first copy would fix it at a value that nobody has chosen.
    /// The same holds while a push of the tag waits for its registry.
    func isFixed(at own: Digest?) async throws -> Bool {
        let store = manifestStore.coordinator.store
        if try await store.isPinned(name) { return true }
        guard let own else { return false }
        return try await store.references(to: own).contains { PendingPush($0)?.target == name }
    }

    func link(to digest: Digest) -> ReferenceName { repository.referenceName(of: digest) }

    func content(of statement: Reference, _ file: PeerFile) async -> NamedContent? {
        let parsed = try? Manifest(parsing: file.bytes)
        let type = file.metadata.contentType ?? MediaType.octets
        let manifest = VerifiedManifest(
            digest: statement.digest, bytes: file.bytes, mediaType: parsed?.type(told: type) ?? type,
            content: parsed, access: file.metadata.access, origin: file.peer.origin)
        var links = manifestStore.references(to: manifest, in: repository)
        guard links[0].isOfManifest else { return nil }
        if statement.access == .private { links[0].access = .private }
        var tagged = links[0]
        (tagged.name, tagged.verified) = (name, .notApplicable)
        // An existing link may be hosted, or known to be public.
        let isLinked = await manifestStore.manifest(links[0].name) != nil
        return NamedContent(file.bytes, as: tagged, others: isLinked ? [] : links, from: .peer)
    }

    func isUsable(_ digest: Digest, statedBy peer: PeerName, insteadOf own: Digest?) async -> Bool {
        await ImageAvailability(coordinator: manifestStore.coordinator, repository: repository)
            .isPullable(digest, statedBy: peer, wherever: own)
    }
}
