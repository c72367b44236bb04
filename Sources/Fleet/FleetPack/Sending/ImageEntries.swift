import OCI
import Support

/// Collects the manifests and attachments of one image, as the site's own requests would find them.
struct ImageEntries {
    /// The site requests anything beyond this many bytes, or entries, itself.
    private static let byteLimit = 1 << 20
    private static let entryLimit = 512

    private let position: Int
    private let files: FileEntries
    private let request: PackRequest.Images
    private var frames: [OutgoingFrame] = []
    private var byteCount = 0
    /// The manifests that were found by a tag, and are sent under it.
    private var tagged: [Digest: EntryReader.Result] = [:]
    private var blobs: Set<Digest> = []

    init(at position: Int, _ request: PackRequest.Images, _ files: FileEntries) {
        self.position = position
        self.request = request
        self.files = files
    }

    private var reader: EntryReader { files.reader }

    private var hasRoom: Bool {
        byteCount < Self.byteLimit && frames.count < Self.entryLimit && !Task.isCancelled
    }

    mutating func collect(from root: Digest) async -> [OutgoingFrame] {
        var graph = ImageGraph([root], platforms: request.platforms, isLimited: true)
        while hasRoom, let node = graph.next() {
            if node.isAttachment {
                guard request.wantsAttachmentContent,
                    !request.storedAttachments.contains(node.digest.abbreviation)
                else { continue }
            }
            var found = tagged[node.digest]
            if found == nil {
                found = await document(.manifest(image: position, .digest(node.digest)))
                if node.isAttachment || request.needs[position] == .manifestsAndAttachments { add(found) }
            }
            guard let bytes = found?.entry.body, let manifest = try? Manifest(parsing: bytes) else {
                continue
            }
            let listed = graph.add(manifest, for: node, size: Int64(bytes.count))
            guard node.isAttachment else {
                if request.needs[position] == .manifestsAndAttachments, found?.entry.isPublic == false {
                    await addMetadata(of: listed)
                }
                await addLookups(for: node, to: &graph)
                continue
            }
            for blob in listed where blob.size <= PackEntry.bodyLimit && hasRoom {
                guard blobs.insert(blob.digest).inserted else { continue }
                add(await reader.get(.blob(image: position, blob.digest)))
            }
        }
        return frames
    }

    /// When a site of 0.5.0 stores a private manifest, it confirms the blobs that it has in other repositories. Later
    /// releases wait for the file pack.
    private mutating func addMetadata(of listed: [Descriptor]) async {
        for blob in listed where hasRoom {
            let file = PackRequest.File(resource: .blob(image: position, blob.digest), form: .metadata)
            add(try? await files.entry(for: file))
        }
    }

    private mutating func addLookups(for node: ImageGraph.Node, to graph: inout ImageGraph) async {
        let referrers = await document(.referrers(image: position, node.digest))
        add(referrers)
        if let index = referrers.flatMap({ try? Manifest(parsing: $0.entry.body) }) {
            graph.attach(referrers: index.manifests, to: node.digest)
        }
        for tag in node.parent == nil ? Tag.companions(of: node.digest) : [] {
            guard let found = await document(.manifest(image: position, .tag(tag))) else { continue }
            add(found)
            guard found.entry.kind != .notFound else { continue }
            let digest = Digest(of: found.entry.body)
            tagged[digest] = found
            graph.attach([digest], to: node.digest)
        }
    }

    private func document(_ resource: PackResource) async -> EntryReader.Result? {
        var result = await reader.get(resource)
        do { try await result?.load(upTo: PackEntry.bodyLimit) } catch { return nil }
        return result
    }

    private mutating func add(_ result: EntryReader.Result?) {
        guard let result else { return }
        frames.append(result.frame)
        byteCount += result.entry.body.count
    }
}
