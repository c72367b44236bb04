import Support

/// The manifests and blobs of an image: its platforms, their layers, and attachments such as signatures.
///
/// The graph loads nothing. `next()` hands out each manifest once; the caller loads it and passes it to `add`, in any
/// order. A graph without limits is complete, as pins and removals require.
package struct ImageGraph: Sendable {
    /// A manifest to load.
    package struct Node: Sendable {
        package let digest: Digest
        /// The index that lists the manifest, or the manifest that it is attached to. Nil for a root.
        package var parent: Digest?
        /// The manifest's entry in its index.
        package var entry: Descriptor?
        /// The top manifest of the attachment that this one belongs to. Nil for a part of the image itself.
        package var attachment: Digest?
        /// Whether the manifest is beyond `Limits.referrers`, so that only a signature is accepted.
        fileprivate var mustBeSignature = false

        package var isAttachment: Bool { attachment != nil }
        /// Whether the index declares something other than a manifest, as BuildKit's caches do for layers.
        package var isBlob: Bool { entry.map { !MediaType.isManifest($0.mediaType) } ?? false }
    }

    /// The bounds on what is fetched for one image.
    package enum Limits {
        /// The most manifests of the image itself. Its attachments may list as many again.
        package static let manifests = 10_000
        /// The most levels of nested indexes in an export or import.
        package static let depth = 8
        /// The most referrers of one manifest besides its signatures.
        package static let referrers = 64
        /// The most possible signatures of one manifest, and their total size.
        package static let (signatures, signatureBytes) = (2000, Int64(128 << 20))
        /// The size of one attachment's blobs.
        package static let attachmentBytes: Int64 = 32 << 20
        /// The size of all pages of a list of referrers.
        package static let referrerListBytes: Int64 = 32 << 20
    }

    /// Every digest found so far, whether or not it was loaded.
    package private(set) var digests: Set<Digest> = []
    /// Whether `Limits.manifests` left out a part of the image itself.
    package private(set) var isTruncated = false

    private let platforms: [Platform]
    private let isLimited: Bool
    private var pending: ArraySlice<Node> = []
    private var imageManifests: Set<Digest> = []
    private var attachedManifests: Set<Digest> = []
    private var attachmentBytes: [Digest: Int64] = [:]
    /// By the signed manifest.
    private var signatureBytes: [Digest?: Int64] = [:]

    /// - Parameters:
    ///   - platforms: empty for all platforms.
    ///   - isLimited: whether `Limits` apply, as they must to a download.
    package init(_ roots: [Digest], platforms: [Platform] = [], isLimited: Bool = false) {
        (self.platforms, self.isLimited) = (platforms, isLimited)
        for root in roots { add(root: root) }
    }

    package mutating func add(root: Digest) { enqueue(Node(digest: root)) }

    /// Returns a manifest to load, always after its parent. Nil means that none is known at present.
    package mutating func next() -> Node? {
        while let node = pending.popFirst() {
            if !node.mustBeSignature || signatureBytes[node.parent, default: 0] < Limits.signatureBytes {
                return node
            }
        }
        return nil
    }

    /// Queues the selected entries of a loaded manifest.
    /// - Parameter size: the manifest's own size, which counts towards `Limits.signatureBytes`.
    /// - Returns: its configuration and layers, including foreign ones; none if a limit excludes the attachment.
    @discardableResult
    package mutating func add(_ manifest: Manifest, for node: Node, size: Int64 = 0) -> [Descriptor] {
        guard !isLimited || admit(manifest, for: node, size: size) else { return [] }
        for entry in manifest.entries(for: node.isAttachment ? [] : platforms) {
            let attachment = node.attachment ?? (entry.attestedDigest == nil ? nil : entry.digest)
            if isLimited, (attachment == nil ? imageManifests : attachedManifests).count > Limits.manifests {
                if attachment == nil { isTruncated = true }
                continue
            }
            enqueue(Node(digest: entry.digest, parent: node.digest, entry: entry, attachment: attachment))
        }
        let blobs = (manifest.config.map { [$0] } ?? []) + manifest.layers
        for blob in blobs { digests.insert(blob.digest) }
        return blobs
    }

    /// Queues attachments, such as the targets of `Tag.companions(of:)` or stored referrers.
    package mutating func attach(_ manifests: [Digest], to subject: Digest) {
        for digest in manifests { enqueue(Node(digest: digest, parent: subject, attachment: digest)) }
    }

    /// Queues a registry's list of referrers. Limits keep the last ones, and the signatures among the others.
    package mutating func attach(referrers: [Descriptor], to subject: Digest) {
        let count = isLimited ? Limits.referrers : referrers.count
        attach(referrers.suffix(count).map(\.digest), to: subject)
        for digest in Array(referrers.dropLast(count)).possibleSignatures.prefix(Limits.signatures) {
            enqueue(Node(digest: digest, parent: subject, attachment: digest, mustBeSignature: true))
        }
    }

    /// Returns the number of levels of `manifests` below each of them, which orders entries before their indexes.
    /// - Returns: nil if they are nested deeper than `Limits.depth`.
    package static func heights(of manifests: [Digest: Manifest]) -> [Digest: Int]? {
        var heights = manifests.mapValues { _ in 0 }
        for _ in 0...Limits.depth {
            let next = manifests.mapValues {
                1 + ($0.manifests.compactMap { heights[$0.digest] }.max() ?? -1)
            }
            if next == heights { return heights }
            heights = next
        }
        return nil
    }

    private mutating func enqueue(_ node: Node) {
        // A manifest that is both an attachment and a part of the image is not optional, so it is handed out again.
        guard !imageManifests.contains(node.digest),
            (node.isAttachment ? attachedManifests.insert(node.digest) : imageManifests.insert(node.digest))
                .inserted
        else { return }
        digests.insert(node.digest)
        pending.append(node)
    }

    /// Counts an attachment's size, and returns whether it is within the limits.
    private mutating func admit(_ manifest: Manifest, for node: Node, size: Int64) -> Bool {
        guard let attachment = node.attachment else { return true }
        // docker 29 pulls the attestations in the image's own index, whatever their size.
        if attachment == node.digest, node.entry?.attestedDigest != nil { return true }
        let bytes = manifest.blobs.reduce(0) { $0 + min($1.size, Limits.attachmentBytes + 1) }
        attachmentBytes[attachment, default: 0] += bytes
        let fits = attachmentBytes[attachment, default: 0] <= Limits.attachmentBytes
        guard node.mustBeSignature else { return fits }
        let isWanted =
            fits && manifest.mayBeSignature && signatureBytes[node.parent, default: 0] < Limits.signatureBytes
        signatureBytes[node.parent, default: 0] += size + (isWanted ? bytes : 0)
        return isWanted
    }
}

extension Manifest {
    /// Returns the entries of an index that the platforms select or that have no platform, with their attestations.
    /// - Parameter platforms: empty for all entries.
    package func entries(for platforms: [Platform]) -> [Descriptor] {
        guard !platforms.isEmpty else { return manifests }
        let images = manifests.filter { $0.attestedDigest == nil }
        let chosen = images.filter { $0.platform == nil } + platforms.flatMap { $0.choice(of: images) }
        let names = Set(chosen.map { "\($0.digest)" })
        return manifests.filter { names.contains($0.attestedDigest ?? "\($0.digest)") }
    }

    /// Returns the platforms for which an index has no image. An entry without a platform suits all of them.
    package func missing(_ platforms: [Platform]) -> [Platform] {
        let images = manifests.filter { $0.attestedDigest == nil }
        guard !images.isEmpty, images.allSatisfy({ $0.platform != nil }) else { return [] }
        return platforms.filter { $0.choice(of: images).isEmpty }
    }
}

extension Tag {
    /// The manifest that a companion tag, or the fallback tag for a list of referrers, is named after.
    package var subject: Digest? {
        let stem = text.prefix { $0 != "." }
        guard isOfDigest, let digest = try? Digest(parsing: String(stem).replacing("-", with: ":")) else {
            return nil
        }
        return stem == text || Self.companions(of: digest).contains(self) ? digest : nil
    }

    /// Returns the tags under which cosign 2 stores a manifest's signatures, attestations and SBOM, in this order.
    package static func companions(of digest: Digest) -> [Tag] {
        ["sig", "att", "sbom"].compactMap { try? Tag("\(digest.algorithm.rawValue)-\(digest.hex).\($0)") }
    }
}
