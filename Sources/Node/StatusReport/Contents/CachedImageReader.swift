import ChunkStore
import OCI
import Support

/// The cached parts of an image.
struct CachedImage: Sendable, Equatable {
    /// The fully cached platforms, such as `linux/amd64`.
    var platforms: [String] = []
    /// The partly cached platforms.
    var partial: [String] = []
    /// Whether every platform that was pulled is fully cached.
    var isWhole = false
    /// The cached bytes of all manifests and blobs of the image, counting each blob once.
    var bytes: Int64 = 0
}

/// Resolves the contents of images, parsing each manifest only once.
struct CachedImageReader {
    /// The total size of the manifests that are kept in memory. A repository may have any number.
    private static let cacheByteLimit = 8 << 20

    private let view: StoreView
    private var manifests: [Digest: Manifest] = [:]
    private var invalid: Set<Digest> = []
    private var cachedBytes = 0
    private var sizes: [Digest: Int64?] = [:]
    private var images: [Digest: CachedImage] = [:]

    init(_ view: StoreView) { self.view = view }

    /// Returns nil if the manifest is not cached or cannot be read. An invalid manifest lists nothing.
    mutating func manifest(_ digest: Digest) throws -> Manifest? {
        if let known = manifests[digest] { return known }
        guard let bytes = try view.document(digest, limit: Int(Manifest.limit)) else { return nil }
        if cachedBytes > Self.cacheByteLimit { (manifests, cachedBytes) = ([:], 0) }
        cachedBytes += bytes.count
        let parsed = try? Manifest(parsing: bytes)
        if parsed == nil { invalid.insert(digest) }
        manifests[digest] = try parsed ?? Manifest(parsing: "{}".utf8)
        return manifests[digest]
    }

    /// Returns every digest that an image refers to, whether or not it is cached.
    /// - Parameter attachments: is called for each cached manifest, and returns the attachments to include.
    @discardableResult
    mutating func contents(
        of root: Digest, attachments: (ImageGraph.Node, Manifest) throws -> [ListedName] = { _, _ in [] }
    ) throws -> Set<Digest> {
        var graph = ImageGraph([root])
        while let node = graph.next() {
            guard let manifest = try manifest(node.digest) else { continue }
            graph.add(manifest, for: node)
            graph.attach(try attachments(node, manifest).map(\.digest), to: node.digest)
        }
        return graph.digests
    }

    private mutating func size(_ digest: Digest) throws -> Int64? {
        if let known = sizes[digest] { return known }
        let size = try view.size(of: digest)
        sizes[digest] = size
        return size
    }

    mutating func image(_ digest: Digest) throws -> CachedImage {
        if let known = images[digest] { return known }
        var image = CachedImage()
        for part in try contents(of: digest) { image.bytes += try size(part) ?? 0 }
        let lists = try ImageParts.list(of: digest) { digest in
            try manifest(digest).flatMap { invalid.contains(digest) ? nil : ManifestOutline($0) }
        }
        image.isWhole = try lists.isWhole { try size($0.digest) != nil }
        for list in lists where list.digests(.unread).isEmpty {
            guard let name = try (list.platform ?? platform(of: list))?.label else { continue }
            let isWhole = try list.isWhole { try size($0.digest) != nil }
            if isWhole, !image.platforms.contains(name) { image.platforms.append(name) }
            if !isWhole, !image.partial.contains(name) { image.partial.append(name) }
        }
        images[digest] = image
        return image
    }

    private func platform(of list: ImageParts) throws -> Platform? {
        guard let config = list.digests(.configuration).first else { return nil }
        return try view.document(config, limit: 1 << 20).flatMap { Platform(configuration: $0) }
    }
}

extension Platform {
    /// The name in a listing. Nil for `unknown`, which marks entries such as BuildKit's attestations.
    package var label: String? {
        // These values come from the image's author and are shown on terminals.
        func printable(_ text: String) -> String? {
            text.utf8.count <= 32
                && text.utf8.allSatisfy { (0x21...0x7e).contains($0) && $0 != UInt8(ascii: ",") }
                ? text : nil
        }
        guard !isUnknown, printable(architecture) != nil else { return nil }
        return Platform(
            os: printable(os) ?? "linux", architecture: architecture, variant: variant.flatMap(printable)
        ).description
    }
}
