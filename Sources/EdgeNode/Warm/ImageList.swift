import OCI
import Prefetch
import RegistryCore
import Support

/// The requests that pulls of a set of images will make: the named manifest or index, the manifests of the
/// wanted platforms, and the configuration and layers of each.
package struct ImageList: Sendable {
    /// The platforms to pull.
    package enum Platforms: Sendable, Equatable {
        case all
        /// Never empty.
        case some([Platform])
    }

    /// One request.
    package enum Item: Sendable, Hashable, CustomStringConvertible {
        /// A manifest or index, by tag or digest.
        case manifest(ImageReference)
        /// A referrer, such as a signature or an SBOM. All of its parts are fetched, whatever platform it
        /// names.
        case referrer(ImageReference)
        /// A referrer under a tag derived from its subject's digest, as cosign 2 writes them. Most images
        /// have none.
        case companion(ImageReference)
        /// The list of a manifest's referrers.
        case referrers(Repository, Digest)
        /// A configuration or layer, with its size in bytes.
        case blob(Repository, Digest, size: Int64)
        /// A foreign layer, which clients fetch from its own URL. Some registries have it anyway.
        case foreign(Repository, Digest, size: Int64, location: String)

        /// The request path and query.
        package var target: String {
            switch self {
            case .manifest(let image), .referrer(let image), .companion(let image):
                image.repository.requestTarget("manifests/\(image.manifest)")
            case .referrers(let repository, let digest): repository.requestTarget("referrers/\(digest)")
            case .blob(let repository, let digest, _), .foreign(let repository, let digest, _, _):
                repository.requestTarget("blobs/\(digest)")
            }
        }

        package var description: String {
            switch self {
            case .manifest(let image), .referrer(let image), .companion(let image): "\(image)"
            case .referrers(let repository, let digest): "referrers of \(repository)@\(digest)"
            case .blob(let repository, let digest, _), .foreign(let repository, let digest, _, _):
                "\(repository)@\(digest)"
            }
        }

        /// The size in bytes, which is known in advance only for blobs.
        var size: Int64 {
            switch self {
            case .blob(_, _, let size), .foreign(_, _, let size, _): size
            case .manifest, .referrer, .companion, .referrers: 0
            }
        }
    }

    private let platforms: Platforms
    /// The pending items, without duplicates, in the order in which they were added.
    package private(set) var items: [Item] = []
    private var seen: Set<Item> = []
    private var named: Set<ImageReference> = []
    /// The total known size of all items added so far.
    package private(set) var knownBytes: Int64 = 0

    package init(_ platforms: Platforms) { self.platforms = platforms }

    package mutating func add(_ image: ImageReference) {
        named.insert(image)
        add(.manifest(image))
    }

    private mutating func add(_ item: Item) {
        guard seen.insert(item).inserted else { return }
        items.append(item)
        knownBytes += item.size
    }

    /// Removes and returns the pending items. They are remembered and never added again.
    mutating func takeItems() -> [Item] {
        defer { items = [] }
        return items
    }

    /// Adds the items that a pull requests after this manifest.
    /// - Throws: `CommandFailure.incomplete` if an index has no entry for a wanted platform, or if an entry
    ///   has an invalid digest. All other entries are still added.
    package mutating func add(contentsOf manifest: Manifest, in repository: Repository) throws(CommandFailure)
    {
        let (chosen, missing) = wanted(manifest.manifests.filter { $0.attestedDigest == nil })
        for entry in chosen {
            add(.manifest(ImageReference(repository, tag: nil, digest: entry.digest)))
        }
        let names = Set(chosen.map { "\($0.digest)" })
        for entry in manifest.manifests where entry.attestedDigest.map(names.contains) ?? false {
            add(referrer: entry, in: repository)
        }
        addParts(of: manifest, in: repository)
        if let missing {
            let offered = Set(
                manifest.manifests.compactMap(\.platform).map(\.description).filter {
                    $0 != "unknown/unknown"
                })
            throw CommandFailure(
                .incomplete,
                "no manifest for platform \(missing); available: \(offered.sorted().joined(separator: ", "))")
        }
        guard manifest.unreadable == 0 else {
            throw CommandFailure(
                .incomplete, "the manifest has entries with an invalid digest: \(manifest.unreadable)")
        }
    }

    /// Adds the parts of a referrer, such as a signature.
    mutating func add(contentsOfReferrer manifest: Manifest, in repository: Repository) {
        for entry in manifest.manifests { add(referrer: entry, in: repository) }
        addParts(of: manifest, in: repository)
    }

    mutating func add(referrer: Descriptor, in repository: Repository) {
        add(.referrer(ImageReference(repository, tag: nil, digest: referrer.digest)))
    }

    /// Adds the lookups for an image's signatures, once its digest is known.
    mutating func addSignatures(of image: ImageReference, _ digest: Digest) {
        let repository = image.repository
        add(.referrers(repository, digest))
        // Tag-based signatures are looked up only for images that the user named, since those are the ones
        // that get signed.
        guard named.contains(image) else { return }
        for tag in Tag.companions(of: digest) {
            add(.companion(ImageReference(repository, tag: tag, digest: nil)))
        }
    }

    private mutating func addParts(of manifest: Manifest, in repository: Repository) {
        for blob in (manifest.config.map { [$0] } ?? []) + manifest.layers {
            if let location = blob.urls.first {
                add(.foreign(repository, blob.digest, size: blob.size, location: location))
            } else {
                add(.blob(repository, blob.digest, size: blob.size))
            }
        }
    }

    /// Returns the entries that the wanted platforms select, and the first platform that has none.
    private func wanted(_ entries: [Descriptor]) -> (chosen: [Descriptor], missing: Platform?) {
        guard case .some(let platforms) = platforms, !entries.isEmpty else { return (entries, nil) }
        let choices = platforms.map { ($0, $0.choice(of: entries)) }
        let chosen = Set(choices.flatMap(\.1).map(\.digest))
        let isForAll = entries.contains { $0.platform == nil }
        return (
            entries.filter { $0.platform == nil || chosen.contains($0.digest) },
            isForAll ? nil : choices.first { $0.1.isEmpty }?.0
        )
    }
}
