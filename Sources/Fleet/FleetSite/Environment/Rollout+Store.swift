import FleetModel
import GoModule
import OCI
import Prefetch
import Support

extension Rollout.Content {
    package var imageReferences: [ImageReference] { images.compactMap(\.reference) }

    package func moduleFiles() throws -> [(file: ModuleFile, size: Int64)] {
        try files.map { entry in
            guard let file = ModuleFile(try ReferenceName(entry.name)) else {
                throw ContentFailure(.invalid, "\(entry.name) is not a module's file")
            }
            return (file, entry.size)
        }
    }

    /// The pins that protect all of the content.
    package func pins(_ prefetcher: Prefetcher) throws -> Set<String> {
        Set(try imageReferences.map(prefetcher.pin) + moduleFiles().map(\.file.name.text))
    }

    /// The digest of each tag, by the tag's name in the store.
    func tags(_ prefetcher: Prefetcher) throws -> [ReferenceName: (link: ReferenceName, digest: Digest)] {
        var tags: [ReferenceName: (link: ReferenceName, digest: Digest)] = [:]
        for image in images {
            guard let target = try image.tagTarget(prefetcher) else { continue }
            tags[target.tag] = (target.link, target.digest)
        }
        return tags
    }
}

extension Rollout.Image {
    /// Returns the names of the tag and of its manifest in the store, or nil if a rollout moves no tag for this image.
    func tagTarget(_ prefetcher: Prefetcher) throws -> (
        tag: ReferenceName, link: ReferenceName, digest: Digest
    )? {
        // The tags of a hosted registry change only by pushes.
        guard let image = reference, let tag = image.tag, let digest = image.digest,
            try prefetcher.directory.canonical(image).upstream.hosted == nil
        else { return nil }
        let repository = try prefetcher.storedRepository(of: image)
        return (repository.referenceName(of: tag), repository.referenceName(of: digest), digest)
    }

    /// Names a hosted image as clients pull it. Clients would look for the short name on Docker Hub.
    package func qualified(_ prefetcher: Prefetcher) -> Self {
        guard let host = prefetcher.directory.hosts.first,
            !ImageReference.isHost(String(repository.prefix { $0 != "/" })),
            (try? prefetcher.directory.removingHost(from: "\(host)/\(repository)")) != nil
        else { return self }
        var copy = self
        copy.repository = "\(host)/\(repository)"
        return copy
    }
}
