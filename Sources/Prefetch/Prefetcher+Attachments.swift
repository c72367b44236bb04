import OCI
import RegistryCore
import Support

/// Signatures, attestations and SBOMs.
extension Prefetcher {
    /// The most attachments of one image that are fetched or examined.
    package static let attachmentLimit = 64
    /// The size limit of one attachment's blobs.
    package static let attachmentByteLimit: Int64 = 32 << 20

    /// Asks the registry for the manifests that are attached to a manifest.
    /// - Returns: also the failure of a request, other than that there is nothing.
    package func findAttachments(
        of digest: Digest, in repository: Repository, tags: [Tag], revalidates: Bool = false
    ) async -> (found: [Digest], failure: (any Error)?) {
        let resources = ["referrers/\(digest)"] + tags.map { "manifests/\($0)" }
        return await withTaskGroup(of: ([Digest], (any Error)?).self) { group in
            for (index, resource) in resources.enumerated() {
                group.addTask {
                    do {
                        let body = try await fetcher.get(
                            repository.requestTarget(resource), keeping: Manifest.limit,
                            revalidates: revalidates
                        ).body
                        return (
                            index > 0
                                ? [Digest(of: body)]
                                : try Manifest(parsing: body).manifests.suffix(Self.attachmentLimit).map(
                                    \.digest), nil
                        )
                    } catch {
                        let failure = error as? LocalFetcher.Failure
                        return ([], failure?.status == 404 && failure?.isTemporary == false ? nil : error)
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
                guard
                    let parts = try? await survey([
                        ImageReference(image.repository, tag: nil, digest: attachment)
                    ]), parts.totalBytes <= Self.attachmentByteLimit
                else { continue }
                try? await fetch(parts.missing) { _ in }
            }
            if (failure as? LocalFetcher.Failure)?.isTemporary == true || Task.isCancelled { return }
        }
    }
}
