import ChunkStore
import OCI
import Support

/// Determines the content to remove with one tag or manifest: everything it refers to that nothing else in
/// the repository does.
struct ImageRemoval {
    /// The reason why a part of the image is kept.
    private struct Need {
        /// The tag or untagged manifest of the repository that needs the part.
        let name: String
        /// The manifest that lists the part, or nil if a tag points to it directly.
        let lister: Digest?
    }

    private struct UnreadableImage: Error, CustomStringConvertible {
        let name: String

        var description: String {
            "\(name) may need the same layers, but its manifest cannot be read; remove it first, or the whole repository"
        }
    }

    private let repository: Repository
    private let view: StoreView
    private let pins: [TextPattern]
    private var reader: CachedImageReader
    private(set) var report = RemovalReport()
    private(set) var removal = RemovalBatch()
    /// The digests of all parts of the image.
    private var reach: Set<Digest> = []
    private var needed: [Digest: Need] = [:]
    /// The images that stay.
    private var remaining = ImageGraph([])

    init(_ repository: Repository, _ view: StoreView, pins: [TextPattern]) {
        (self.repository, self.view, self.pins) = (repository, view, pins)
        reader = CachedImageReader(view)
    }

    private func link(_ digest: Digest) -> String { repository.referenceName(of: digest).text }

    /// - Returns: false if the reference does not exist.
    mutating func remove(_ reference: ManifestReference) throws -> Bool {
        let root: Digest
        switch reference {
        case .tag(let tag):
            let name = repository.referenceName(of: tag).text
            guard let digest = try view.digest(of: name) else { return false }
            root = digest
            removal.names = [name]
        case .digest(let digest):
            let prefix = "\(Repository.prefix)\(repository):"
            let tags = try view.names(of: digest).filter { $0.hasPrefix(prefix) }
            guard try !tags.isEmpty || view.has(link(digest)) else { return false }
            root = digest
            removal.names = Set(tags)
        }
        report.removed = removal.names.map { ContentTarget.text($0) }.sorted()
        if report.removed.isEmpty { report.removed = [ContentTarget.text(link(root))] }
        // The cached tag list of the upstream contains the tag too.
        removal.names.insert(repository.tagsName.text)
        reach = try reader.contents(of: root) { [view, repository] node, _ in
            try view.all(prefix: repository.subjectPrefix(node.digest))
        }
        try findNeeds(besides: root)
        for digest in reach { try sort(digest) }
        return true
    }

    /// Finds the parts that the repository's other manifests need.
    private mutating func findNeeds(besides root: Digest) throws {
        for separator in [":", "@"] {
            var last = "\(Repository.prefix)\(repository)\(separator)"
            let prefix = last
            while true {
                let rows = try view.names(prefix: prefix, after: last, limit: 1000)
                for row in rows where row.contentType != MediaType.octets && !removal.names.contains(row.name)
                {
                    let isPinned = row.digest != root && pins.contains { $0.matches(row.name) }
                    guard separator == ":" || !reach.contains(row.digest) || isPinned else { continue }
                    try keep(row.digest, for: ContentTarget.text(row.name))
                }
                guard rows.count == 1000, let end = rows.last else { break }
                last = end.name
            }
        }
    }

    private mutating func keep(_ image: Digest, for name: String) throws {
        remaining.add(root: image)
        while let node = remaining.next() {
            record(Need(name: name, lister: node.entry == nil ? nil : node.parent), of: node.digest)
            guard let manifest = try reader.manifest(node.digest) else {
                guard reach.count > 1, !reach.contains(node.digest), !node.isBlob,
                    try view.size(of: node.digest) != nil
                else { continue }
                throw UnreadableImage(name: name)
            }
            for blob in remaining.add(manifest, for: node) {
                record(Need(name: name, lister: node.digest), of: blob.digest)
            }
            // A referrer stays with its subject, unless it is the target of the removal.
            guard reach.contains(node.digest) else { continue }
            remaining.attach(
                try view.all(prefix: repository.subjectPrefix(node.digest)).map(\.digest), to: node.digest)
        }
    }

    private mutating func record(_ need: Need, of digest: Digest) {
        if reach.contains(digest), needed[digest] == nil { needed[digest] = need }
    }

    /// Marks a part of the image for removal, or records the image that needs it.
    private mutating func sort(_ digest: Digest) throws {
        let part = repository.partName(of: digest).text
        if let need = needed[digest] {
            if let size = try view.size(of: digest) { report.share(size, with: need.name) }
            // If the store records the part under a manifest that is being removed, move it to one that
            // stays.
            if let lister = need.lister, let known = try view.digest(of: part), reach.contains(known),
                needed[known] == nil
            {
                removal.moves[part] = lister
            }
            return
        }
        removal.names.formUnion([link(digest), part, repository.referrersName(of: digest).text])
        for row in try view.all(prefix: repository.subjectPrefix(digest)) { removal.names.insert(row.name) }
        if try view.size(of: digest) != nil { removal.blobs.insert(digest) }
    }
}

/// Finds the content outside a repository that needs the repository's blobs.
struct SharedContent {
    private let own: String
    private let view: StoreView
    /// The other repositories, such as `docker.io/library/nginx`.
    private let others: [String]

    init(besides repository: Repository, _ view: StoreView) throws {
        own = "\(repository)"
        self.view = view
        var others: [String] = []
        var last = Repository.prefix
        while let row = try view.names(prefix: Repository.prefix, after: last, limit: 1).first,
            let location = RepositoryKey(row.name)
        {
            let name = ContentTarget.text(location.repository)
            if name != own { others.append(name) }
            // Skip the rest of this repository's names: `A` is the next character after `@`.
            last = location.repository + "A"
        }
        self.others = others
    }

    /// Returns other cached content that uses the blob, or nil if there is none. This includes a repository
    /// with a manifest that lists the blob, because it can serve the blob even if no client has pulled it
    /// there yet.
    /// - Parameter removed: names that do not count.
    func owner(of digest: Digest, besides removed: Set<String> = []) throws -> String? {
        for name in try view.names(of: digest) where !name.hasPrefix("oci-") && !removed.contains(name) {
            guard let location = RepositoryKey(name), name.hasPrefix(Repository.prefix) else {
                return ContentTarget.text(name)
            }
            let repository = ContentTarget.text(location.repository)
            if repository != own { return location.isTag ? ContentTarget.text(name) : repository }
        }
        return try others.first { try view.has("oci-part/\($0)@\(digest)") }
    }
}
