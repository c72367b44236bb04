import DeltaTransfer
import OCI
import Prefetch
import Support

/// The manifests and attachments that a site lacks of a revision. While this value exists, the site's requests for them
/// are answered locally.
package struct ImagePack: Sendable {
    /// The rest is requested object by object.
    private static let byteLimit = 64 << 20

    /// The images for which the parent has sent something.
    package private(set) var images: Set<ImageReference> = []
    /// The installed images for which the parent has confirmed that the site has all attachments.
    package private(set) var unchanged: Set<ImageReference> = []
    /// Why the pack is incomplete.
    package private(set) var failure: (any Error)?
    private let preloader: EntryPreloader
    private var blobs: [ReferenceName] = []

    /// - Parameters:
    ///   - installed: the images whose attachments were fetched for an earlier revision.
    ///   - includesContent: false if a neighbor supplies the manifests and blobs.
    ///   - includesAttachments: false to leave out the content of attachments.
    package init(
        _ list: PackList, of rollout: String, installed: Set<ImageReference>, includesContent: Bool,
        includesAttachments: Bool, _ link: PackLink, _ prefetcher: Prefetcher
    ) async throws {
        let preloader = EntryPreloader(list, link, directory: prefetcher.directory)
        self.preloader = preloader
        var request = PackRequest.Images(
            platforms: prefetcher.platforms, wantsAttachmentContent: includesContent && includesAttachments)
        for position in list.content.images.indices {
            guard let image = list.image(at: position), let digest = image.digest,
                preloader.location(of: .manifest(image: position, .digest(digest))) != nil
            else {
                request.needs.append(.nothing)
                continue
            }
            let stored = try await prefetcher.storedImage(image, findsAttachments: true)
            let room = PackRequest.attachmentLimit - request.storedAttachments.count
            request.storedAttachments.formUnion(stored.attachments.prefix(room).map(\.abbreviation))
            if stored.lacksManifests, includesContent {
                request.needs.append(.manifestsAndAttachments)
            } else {
                request.needs.append(installed.contains(image.withoutTag) ? .newAttachments : .attachments)
            }
        }
        guard request.needs.contains(where: { $0 != .nothing }) else { return }
        var byteCount = 0
        var skipped = Set(request.needs.indices.filter { request.needs[$0] == .newAttachments })
        do {
            try await PackDownload(parent: link.parent, pool: link.pool).run(
                PackRequest(rollout: rollout, listID: list.id, items: .images(request)), priority: .brief
            ) { frame in
                if case .finished(let position) = frame { skipped.remove(position) }
                guard case .entry(let entry) = frame else { return }
                byteCount += entry.body.count + 512
                guard byteCount <= Self.byteLimit else { throw WireError.malformed("the pack is too large") }
                guard let image = entry.resource.image.flatMap(list.image), preloader.add(entry) else {
                    return
                }
                images.insert(image)
                if case .blob(_, let digest) = entry.resource, case .whole = entry.kind {
                    blobs.append(try prefetcher.storedRepository(of: image).referenceName(of: digest))
                }
            }
            unchanged = Set(skipped.compactMap(list.image))
        } catch {
            try Task.checkCancellation()
            failure = error
        }
    }

    /// Runs `body` without requests for deltas of the blobs that the pack has.
    package func bypassing(_ deltas: DeltaService, from index: Int = 0, _ body: () async -> Void) async {
        guard index < blobs.count else { return await body() }
        await deltas.bypassing(blobs[index]) { await bypassing(deltas, from: index + 1, body) }
    }
}

extension ImageReference {
    package var withoutTag: ImageReference { ImageReference(repository, tag: nil, digest: digest) }
}
