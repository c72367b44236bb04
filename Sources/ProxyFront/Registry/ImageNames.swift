import ChunkStore
import OCI
import PullThrough
import RegistryCore
import Support

/// Describes how the reference names of images are shared with other nodes.
struct ImageNames: StatedNameSharing {
    let prefix = Repository.prefix

    func kind(of name: ReferenceName) -> SharedName {
        name.text.utf8.contains(UInt8(ascii: "@")) ? .link : .mutable
    }

    func copy(of name: ReferenceName, in coordinator: FetchCoordinator) -> (any StatedName)? {
        StatedTag(name, in: coordinator)
    }

    func substitute(for current: Reference, in coordinator: FetchCoordinator) async -> Reference? {
        guard let stated = StatedTag(current.name, in: coordinator) else { return nil }
        let availability = ImageAvailability(coordinator: coordinator, repository: stated.repository)
        return await PreviousTagTargets(manifestStore: stated.manifestStore, availability: availability)
            .substitute(for: current, of: stated.tag)?.tag
    }
}

/// Describes how a repository's cached tag and referrer lists are shared with other nodes. If no list was
/// fetched, one is synthesized from cached content, as for this node's own clients.
struct ImageListNames: StatedNameSharing {
    enum Kind { case tags, referrers }

    let list: Kind

    var prefix: String {
        switch list {
        case .tags: Repository.tagsPrefix
        case .referrers: Repository.referrersPrefix
        }
    }

    func kind(of name: ReferenceName) -> SharedName {
        list == .tags && CachedTagNames.parse(name) != nil ? .own : .mutable
    }

    func copy(of name: ReferenceName, in coordinator: FetchCoordinator) -> (any StatedName)? {
        let type = list == .tags ? "text/plain" : MediaType.index
        return PlainStatedName(name, limit: RepositoryList.statedAtMost, contentType: type) { [list] in
            list == .tags ? ListEndpoint.storedTags($0) : ListEndpoint.storedReferrers($0)
        }
    }

    func synthesizer(of name: ReferenceName) -> Synthesis? {
        if list == .tags, let (view, subject) = CachedTagNames.parse(name) {
            return view.synthesizer(of: subject, as: name)
        }
        let subject = name.text.dropFirst(prefix.utf8.count)
        let start =
            switch list {
            case .tags: "\(Repository.prefix)\(subject):"
            case .referrers: "\(Repository.subjectsPrefix)\(subject)@"
            }
        return { [list] store, includesPrivate in
            let cached = try await store.references(prefix: start).filter {
                (includesPrivate || $0.access == .public) && !$0.isFromPeers
            }
            // Use the oldest entry's time, so that any list fetched from the registry since then takes
            // precedence.
            guard let oldest = cached.min(by: { $0.learned < $1.learned }) else { return nil }
            let bytes =
                switch list {
                case .tags: SortedNames(cached.map { String($0.name.text.dropFirst(start.count)) }).bytes
                case .referrers: ReferrersIndex(try await store.descriptors(of: cached)).bytes
                }
            let reference = Reference(
                name: name, digest: Digest(of: bytes), size: Int64(bytes.count), learned: oldest.learned,
                checked: oldest.learned, origin: oldest.origin,
                access: cached.allSatisfy { $0.access == .public } ? .public : .private)
            return (reference, bytes)
        }
    }
}
