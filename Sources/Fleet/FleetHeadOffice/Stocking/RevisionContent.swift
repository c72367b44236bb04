import ChunkStore
import FleetModel
import FleetSite
import GoModule
import OCI
import Prefetch
import RegistryCore
import Routing
import SiteClients
import Support

/// The images and module versions of one revision, and what this head office node has of each.
struct RevisionContent: Sendable {
    enum Item: Sendable {
        case image(ImageReference, name: String)
        /// An image that was pushed to this head office. Its table's `replicas` or a bucket decide which nodes store it.
        case hostedImage(ImageReference, name: String)
        case module(ModuleIdentity, files: [(file: ModuleFile, size: Int64)])

        var name: String {
            switch self {
            case .image(_, let name), .hostedImage(_, let name): name
            case .module(let module, _): "\(module)"
            }
        }
    }

    let items: [Item]
    let prefetcher: Prefetcher
    private let office: HeadOffice

    init(
        _ content: Rollout.Content, platforms: [String], _ environment: FleetEnvironment, _ office: HeadOffice
    ) {
        var prefetcher = environment.prefetcher.including(platformsOf: content)
        prefetcher.platforms = platforms.compactMap(Platform.init(parsing:))
        let images = content.images.compactMap { image -> Item? in
            guard let reference = image.reference else { return nil }
            let qualified = image.qualified(prefetcher)
            let name = image.tag.map { "\(qualified.repository):\($0)" } ?? qualified.text
            let isHosted = (try? prefetcher.directory.canonical(reference).upstream.hosted) != nil
            return isHosted ? .hostedImage(reference, name: name) : .image(reference, name: name)
        }
        let modules = Dictionary(grouping: (try? content.moduleFiles()) ?? [], by: \.file.module)
        items = images + modules.sorted { $0.key < $1.key }.map { .module($0.key, files: $0.value) }
        self.prefetcher = prefetcher
        self.office = office
    }

    /// For the parts that a revision cannot do without.
    var revalidating: Prefetcher {
        var revalidating = prefetcher
        revalidating.content = RevalidatingContent(base: prefetcher.content)
        return revalidating
    }

    /// Returns the items of which a part is missing, or that cannot be examined. It asks no upstream.
    func missingItems() async -> [Item] {
        var missing: [Item] = []
        for item in items where !Task.isCancelled {
            let parts = try? await missingParts(of: item, fetchesManifests: false)
            if parts?.missing.isEmpty != true || parts?.lacksManifests == true { missing.append(item) }
        }
        return missing
    }

    /// - Throws: also if a part of a hosted image is on no reachable node.
    func missingParts(of item: Item, fetchesManifests: Bool) async throws -> Prefetcher.Survey {
        switch item {
        case .module(_, let files):
            return try await prefetcher.examine([], files)
        case .image(let image, _):
            if fetchesManifests { _ = try await revalidating.resolve(image, revalidates: false) }
            let prefetcher = try await revalidating.widened(for: image)
            return fetchesManifests
                ? try await prefetcher.survey([image]) : try await prefetcher.examine([image], [])
        case .hostedImage(let image, _):
            try await locateParts(of: image)
            return try await prefetcher.examine([], [])
        }
    }

    private func locateParts(of image: ImageReference) async throws {
        let repository = try prefetcher.storedRepository(of: image)
        var graph = ImageGraph(
            image.digest.map { [$0] } ?? [], platforms: prefetcher.platforms(for: image), isLimited: true)
        while let node = graph.next() {
            guard !node.isAttachment else { continue }
            let manifest = try await hostedManifest(node.digest, in: repository)
            for blob in graph.add(manifest, for: node) where !blob.isForeign {
                let name = repository.referenceName(of: blob.digest)
                guard try await prefetcher.store.peekReference(name) == nil else { continue }
                try await office.locate(blob: blob.digest, in: repository)
            }
        }
    }

    private func hostedManifest(_ digest: Digest, in repository: Repository) async throws -> Manifest {
        if try await prefetcher.store.peekReference(repository.referenceName(of: digest)) != nil,
            let stored = try await prefetcher.store.parsedManifest(digest)
        {
            return stored
        }
        let remote = try await prefetcher.content.ensure(.manifest(repository, .digest(digest)))
        return try Manifest(parsing: remote.bytes)
    }
}
