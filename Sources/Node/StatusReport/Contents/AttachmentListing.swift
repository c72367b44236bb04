import ChunkStore
import OCI
import Support

/// Groups the signatures, attestations and SBOMs of one repository with their images.
struct AttachmentListing {
    private let repository: Repository
    private let view: StoreView
    /// Whether the repository has no names of attachments, which saves two queries for each manifest.
    private let isEmpty: Bool

    init(_ repository: Repository, _ view: StoreView) throws {
        (self.repository, self.view) = (repository, view)
        isEmpty = try ["\(Repository.subjectsPrefix)\(repository)@", "\(Repository.prefix)\(repository):sha"]
            .allSatisfy { try view.names(prefix: $0, after: "", limit: 1).isEmpty }
    }

    /// Counts the cached attachments of an image and its platforms. A public image reveals no private ones.
    func count(of image: ListedName, _ reader: inout CachedImageReader) throws -> Int {
        var count = 0
        try reader.contents(of: image.digest) { node, manifest in
            if node.isAttachment, !manifest.isIndex { count += 1 }
            return try names(attachedTo: node.digest).filter {
                $0.access == .public || image.access == .private
            }
        }
        return count
    }

    /// Returns whether a tag belongs to a cached image with the same visibility.
    func isAttached(tag row: ListedName, _ reader: inout CachedImageReader) throws -> Bool {
        guard !isEmpty, let subject = Self.subject(ofTag: row), try link(subject)?.access == row.access else {
            return false
        }
        // Some tools tag an image with its own digest.
        return try !reader.contents(of: row.digest) { node, _ in try names(attachedTo: node.digest) }
            .contains(subject)
    }

    /// Returns whether a manifest is a referrer of a cached image.
    func isAttached(manifest digest: Digest, _ reader: inout CachedImageReader) throws -> Bool {
        try reader.manifest(digest)?.subject.flatMap { try link($0.digest) } != nil
    }

    private func link(_ manifest: Digest) throws -> Reference? {
        let link = try view.reference(repository.referenceName(of: manifest))
        return link?.contentType == MediaType.octets ? nil : link
    }

    private func names(attachedTo digest: Digest) throws -> [ListedName] {
        if isEmpty { return [] }
        // A search omits the name that equals its prefix.
        let stem = "\(Repository.prefix)\(repository):\(digest.algorithm.rawValue)-\(digest.hex.dropLast())"
        return try view.all(prefix: stem).filter { Self.subject(ofTag: $0) == digest }
            + view.all(prefix: repository.subjectPrefix(digest))
    }

    private static func subject(ofTag row: ListedName) -> Digest? {
        row.name.split(separator: ":").last.flatMap { try? Tag(String($0)) }?.subject
    }
}
