import OCI
import Support

/// The items to fetch for a set of images. It follows the `ImageGraph` of each, and lists shared parts once.
package struct ImageList: Sendable {
    package enum Scope: Sendable {
        case everything
        /// The manifests and their attachments, without the image's own blobs.
        case attachments
        /// The named manifest and its attachments, without its platforms.
        case rootAttachments
    }

    package enum Item: Sendable, Hashable, CustomStringConvertible {
        /// A manifest or index, by tag or digest.
        case manifest(ImageReference)
        /// The manifest of a signature, an attestation or an SBOM.
        case attachment(ImageReference)
        /// The lookup of a tag under which cosign 2 stores an attachment. Most images have none.
        case companion(ImageReference)
        /// The lookup of a manifest's referrers.
        case referrers(Repository, Digest)
        /// A configuration or layer. A foreign layer has the URL from which clients fetch it.
        case blob(Repository, Digest, size: Int64, url: String? = nil)

        package var description: String {
            switch self {
            case .manifest(let image), .attachment(let image), .companion(let image): "\(image)"
            case .referrers(let repository, let digest): "referrers of \(repository)@\(digest)"
            case .blob(let repository, let digest, _, _): "\(repository)@\(digest)"
            }
        }
    }

    /// An index into `graphs`, and the manifest that an item loads or finds attachments for.
    private typealias Origin = (graph: Int, node: ImageGraph.Node)

    /// Manifests leave a graph in batches, so that its size limits take effect before all are fetched.
    private static let batchSize = 64

    private let platforms: [Platform]
    /// The further platforms of single images, as a compose file names them.
    private var namedPlatforms: [ImageReference: [Platform]] = [:]
    private let scope: Scope
    private var graphs: [(image: ImageReference, graph: ImageGraph)] = []
    private var origins: [Item: Origin] = [:]
    private var seen: Set<Item> = []
    /// The pending items, in the order in which they were added.
    package private(set) var items: [Item] = []
    /// The total size of all blobs added so far.
    package private(set) var knownBytes: Int64 = 0
    /// The images of which a limit has excluded attachments.
    private(set) var limited: Set<ImageReference> = []

    /// - Parameter platforms: empty for all platforms.
    package init(_ platforms: [Platform] = [], scope: Scope = .everything) {
        (self.platforms, self.scope) = (platforms, scope)
    }

    /// - Parameter named: the platforms that the image must have. The list's own are then fetched only if it has them.
    package mutating func add(_ image: ImageReference, platforms named: [Platform] = []) {
        if !named.isEmpty { namedPlatforms[image, default: []] += named }
        add(.manifest(image), from: nil)
    }

    private mutating func add(_ item: Item, from origin: Origin?) {
        guard seen.insert(item).inserted else { return }
        items.append(item)
        origins[item] = origin
        if case .blob(_, _, let size, _) = item { knownBytes += min(max(0, size), 1 << 40) }
    }

    /// Removes and returns the pending items. They are remembered and never added again.
    mutating func removeItems() -> [Item] {
        defer { items = [] }
        return items
    }

    /// Adds the parts of an item's manifest, and the lookups for its attachments.
    /// - Returns: the reason why the image will be incomplete, if any.
    package mutating func add(contentsOf manifest: Manifest, _ digest: Digest, size: Int64, for item: Item)
        -> String?
    {
        guard let (index, node) = origins[item] ?? addGraph(digest, for: item) else { return nil }
        let image = graphs[index].image
        if !node.isAttachment { add(.referrers(image.repository, digest), from: (index, node)) }
        if node.parent == nil {
            for tag in Tag.companions(of: digest) {
                add(.companion(ImageReference(image.repository, tag: tag, digest: nil)), from: (index, node))
            }
            if scope == .rootAttachments { return nil }
        }
        let blobs = graphs[index].graph.add(manifest, for: node, size: size)
        if blobs.isEmpty, !manifest.layers.isEmpty { limited.insert(image) }
        for blob in blobs where node.isAttachment || scope == .everything {
            add(.blob(image.repository, blob.digest, size: blob.size, url: blob.urls.first), from: nil)
        }
        guard !node.isAttachment else { return nil }
        addBatch(of: index)
        if let missing = manifest.missing(namedPlatforms[image] ?? platforms).first {
            let offered = Set(manifest.manifests.compactMap(\.platform?.description))
                .subtracting(["unknown/unknown"])
            return
                "no manifest for platform \(missing); available: \(offered.sorted().joined(separator: ", "))"
        }
        if graphs[index].graph.isTruncated, !manifest.manifests.isEmpty {
            return "the index has too many entries"
        }
        return manifest.unreadable == 0
            ? nil : "the manifest has entries with an invalid digest: \(manifest.unreadable)"
    }

    private mutating func addGraph(_ root: Digest, for item: Item) -> Origin? {
        guard case .manifest(let image) = item else { return nil }
        let wanted = platforms.isEmpty ? [] : platforms + namedPlatforms[image, default: []]
        var graph = ImageGraph([root], platforms: wanted, isLimited: true)
        guard let node = graph.next() else { return nil }
        graphs.append((image, graph))
        return (graphs.count - 1, node)
    }

    /// Adds the attachments that a lookup has found.
    mutating func attach(_ tagged: [Digest], _ referrers: [Descriptor], for item: Item) {
        guard let (index, subject) = origins[item] else { return }
        graphs[index].graph.attach(tagged, to: subject.digest)
        graphs[index].graph.attach(referrers: referrers, to: subject.digest)
        if referrers.contains(where: { !graphs[index].graph.digests.contains($0.digest) }) {
            limited.insert(graphs[index].image)
        }
        addBatch(of: index)
    }

    /// Adds more manifests, unless all graphs are exhausted.
    mutating func addBatch() {
        for index in graphs.indices { addBatch(of: index) }
    }

    private mutating func addBatch(of index: Int) {
        while items.count < Self.batchSize, let node = graphs[index].graph.next() {
            let image = ImageReference(graphs[index].image.repository, tag: nil, digest: node.digest)
            add(node.isAttachment ? .attachment(image) : .manifest(image), from: (index, node))
        }
    }
}
