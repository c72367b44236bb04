import OCI
import RegistryCore
import Support

/// Signatures, attestations and SBOMs.
extension Prefetcher {
    /// The most attachments of one image that are fetched or examined.
    package static let attachmentLimit = 64

    /// Asks the registry for the manifests that are attached to a manifest.
    /// - Returns: also the failure of a request, other than that there is nothing.
    package func findAttachments(of digest: Digest, in repository: Repository, tags: [Tag]) async -> (
        found: [Digest], failure: (any Error)?
    ) {
        let resources = ["referrers/\(digest)"] + tags.map { "manifests/\($0)" }
        return await withTaskGroup(of: ([Digest], (any Error)?).self) { group in
            for (index, resource) in resources.enumerated() {
                group.addTask {
                    do {
                        let body = try await fetcher.get(
                            repository.requestTarget(resource), keeping: Manifest.limit
                        ).body
                        return (
                            index > 0
                                ? [Digest(of: body)]
                                : try Manifest(parsing: body).manifests.suffix(Self.attachmentLimit).map(
                                    \.digest), nil
                        )
                    } catch {
                        return (
                            [],
                            (400..<500).contains((error as? LocalFetcher.Failure)?.status ?? 0) ? nil : error
                        )
                    }
                }
            }
            return await group.reduce(into: (found: [], failure: nil)) {
                $0 = ($0.found + $1.0, $0.failure ?? $1.1)
            }
        }
    }

    /// Fetches what it can of the images' attachments, and stops when a registry is unreachable.
    package func fetchAttachments(of images: [ImageReference]) async {
        for image in images {
            guard let digest = image.digest else { continue }
            let (found, failure) = await findAttachments(
                of: digest, in: image.repository, tags: Tag.companions(of: digest))
            for attachment in found {
                try? await fetch(
                    survey([ImageReference(image.repository, tag: nil, digest: attachment)]).missing
                ) { _ in }
            }
            if failure != nil { return }
        }
    }

    /// Returns the pins of the images' stored attachments. They are by digest, so that a signature's tag can still move.
    package func attachmentPins(of images: [ImageReference]) async throws -> [String] {
        var pins: [String] = []
        for image in images {
            guard let digest = image.digest else { continue }
            let repository = try storedRepository(of: image)
            pins += try await store.attachments(of: digest, in: repository).prefix(Self.attachmentLimit).map {
                repository.referenceName(of: $0).text
            }
        }
        return pins
    }
}
