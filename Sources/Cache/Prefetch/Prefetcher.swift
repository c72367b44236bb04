import ChunkStore
import GoModule
import OCI
import RegistryCore
import Routing
import Support

/// Finds out what the store lacks of some images and module files, and fetches it.
package struct Prefetcher: Sendable {
    /// A manifest, blob or module file that is not in the store.
    package struct Part: Sendable {
        package let name: ReferenceName
        /// Nil for a module file.
        package let digest: Digest?
        package let size: Int64
        let id: ContentID
        /// Whether the store has the bytes under another name.
        package var isStored = false
        /// Whether the part belongs to an image's file system.
        var isLayer = false
    }

    package struct Survey: Sendable {
        var manifests: [Part] = []
        package var missing: [Part] = []
        package var totalBytes: Int64 = 0
        /// The missing foreign layers. They are optional, because a registry need not have them.
        package var foreign: [Part] = []

        /// Whether manifests are missing, and with them the knowledge of other parts.
        package var lacksManifests: Bool { !manifests.isEmpty }
        package var missingBytes: Int64 { missing.reduce(0) { $0 + $1.size } }
        /// The disk space that the missing parts need.
        package var neededBytes: Int64 { missing.reduce(0) { $0 + ($1.isStored ? 0 : $1.size) } }
    }

    /// After this many failures, the link is probably down.
    static let failureLimit = 8
    private static let partSizeLimit: Int64 = 1 << 40

    package let store: ChunkStore
    package var content: any ContentService
    package var priority = FetchOptions.Priority.prefetch
    /// Whether a part waits through the short pause of a rate limit, instead of failing.
    var waitsForRateLimits = true
    package let directory: RegistryDirectory
    /// Empty for all platforms.
    package var platforms: [Platform]
    /// The further platforms of single images, as a compose file names them, by the image's digest.
    package var namedPlatforms: [Digest: [Platform]] = [:]

    package init(
        _ store: ChunkStore, content: any ContentService, directory: RegistryDirectory, platforms: [Platform]
    ) {
        (self.store, self.content, self.directory, self.platforms) = (store, content, directory, platforms)
    }

    /// Returns the platforms that are wanted of an image with a digest; empty for all.
    package func platforms(for image: ImageReference) -> [Platform] {
        guard !platforms.isEmpty, let named = image.digest.flatMap({ namedPlatforms[$0] }) else {
            return platforms
        }
        return platforms + named
    }

    /// Returns the repository under which an image is stored, after aliases and rewrites.
    package func storedRepository(of image: ImageReference) throws -> Repository {
        try directory.canonical(image).image.repository
    }

    /// Returns the pin that protects an image with all of its cached parts.
    package func pin(of image: ImageReference) throws -> String {
        try storedRepository(of: image).referenceName(of: image.manifest).text
    }

    /// Returns the reference names of the images' tags.
    package func tagNames(of images: [ImageReference]) throws -> Set<String> {
        Set(
            try images.compactMap { image in
                try image.tag.map { try storedRepository(of: image).referenceName(of: $0).text }
            })
    }

    /// Fetches the manifest of an image, and returns the image with its digest.
    package func resolve(_ image: ImageReference, revalidates: Bool) async throws -> ImageReference {
        var rateLimit = RateLimitWait()
        while true {
            do throws(ContentFailure) {
                let stored = try await content.ensure(
                    .manifest(image.repository, image.manifest),
                    options: FetchOptions(priority: priority, revalidates: revalidates))
                let digest = image.digest ?? stored.manifestDigest
                return ImageReference(image.repository, tag: image.tag, digest: digest)
            } catch {
                guard let pause = rateLimit.pause(after: error) else { throw error }
                try await Task.sleep(for: pause)
            }
        }
    }

    /// Fetches the manifests that are missing, and lists the other missing parts.
    /// - Parameter images: each with a digest.
    package func survey(_ images: [ImageReference], files: [(file: ModuleFile, size: Int64)] = [])
        async throws -> Survey
    {
        var survey = try await examine(images, files)
        var fetched: Set<ReferenceName> = []
        while !survey.manifests.isEmpty {
            if let part = survey.manifests.first(where: { !fetched.insert($0.name).inserted }) {
                throw Self.notStored(part, store)
            }
            try await fetch(survey.manifests)
            survey = try await examine(images, files)
        }
        return survey
    }

    package static func notStored(_ part: Part, _ store: ChunkStore) -> ContentFailure {
        ContentFailure(
            .noSpace,
            "\(part.name) was fetched but not stored: \(store.refusal ?? "raise store.capacity or free disk space")"
        )
    }

    /// Like `survey`, but reads only the store.
    package func examine(_ images: [ImageReference], _ files: [(file: ModuleFile, size: Int64)]) async throws
        -> Survey
    {
        var (survey, seen, counted) = (Survey(), Set<ReferenceName>(), Set<Digest>())
        var foreign: Set<ReferenceName> = []
        for image in images {
            let stored = try storedRepository(of: image)
            let platforms = platforms(for: image)
            var graph = ImageGraph(image.digest.map { [$0] } ?? [], platforms: platforms, isLimited: true)
            while let node = graph.next() {
                let name = stored.referenceName(of: node.digest)
                guard !node.isAttachment, seen.insert(name).inserted else { continue }
                guard let link = try await store.peekReference(name), link.isOfManifest else {
                    let id = ContentID.manifest(image.repository, .digest(node.digest))
                    survey.manifests.append(Part(name: name, digest: node.digest, size: 0, id: id))
                    continue
                }
                guard seen.count < 100 * ImageGraph.Limits.manifests,
                    let manifest = try await store.parsedManifest(link.digest)
                else { throw ContentFailure(.invalid, "\(image): a manifest cannot be read") }
                guard platforms.isEmpty || manifest.missing(platforms) != platforms else {
                    let wanted = platforms.map(\.description).joined(separator: " or ")
                    throw ContentFailure(
                        .notFound,
                        "\(image.repository) has no image for \(wanted); build one, or set fleet.platforms")
                }
                for blob in graph.add(manifest, for: node) {
                    let name = stored.referenceName(of: blob.digest)
                    // A layer that is foreign in one image may be required by another.
                    guard blob.isForeign || seen.insert(name).inserted else { continue }
                    let isCounted = blob.isForeign || counted.insert(blob.digest).inserted
                    let size = isCounted ? min(max(0, blob.size), Self.partSizeLimit) : 0
                    if !blob.isForeign { survey.totalBytes += size }
                    guard try await store.peekReference(name) == nil else { continue }
                    let part = Part(
                        name: name, digest: blob.digest, size: size, id: .blob(image.repository, blob.digest),
                        isStored: try await store.holding(blob.digest) != nil,
                        isLayer: MediaType.isLayer(blob.mediaType))
                    if !blob.isForeign {
                        survey.missing.append(part)
                    } else if foreign.insert(name).inserted {
                        survey.foreign.append(part)
                    }
                }
            }
            guard !graph.isTruncated else {
                throw ContentFailure(.invalid, "\(image): the index has too many entries")
            }
        }
        for (file, size) in files {
            survey.totalBytes += size
            guard try await store.peekReference(file.name) == nil else { continue }
            let request = WarmList.Item.file(file.module, file.kind).request
            survey.missing.append(Part(name: file.name, digest: nil, size: size, id: .go(request)))
        }
        return survey
    }

    /// Fetches all parts that it can, and then throws the first failure.
    /// - Parameter received: called with the number of bytes so far.
    package func fetch(_ parts: [Part], received: @escaping @Sendable (Int64) -> Void = { _ in }) async throws
    {
        var plan = PrefetchPlan(
            items: parts.map { part in
                .single(part.id, name: String(part.name.text.drop { $0 != "/" }.dropFirst()))
            })
        var run = makeRun(received: received)
        run.givesUp = { $0.failures.count >= Self.failureLimit }
        try await run.fetchItems(of: &plan)
        if let failure = plan.summary.failures.first, let kind = plan.summary.causes.first {
            throw ContentFailure(kind, failure)
        }
    }

    /// Rollouts and `[keep]` retry on their own schedules, so the run makes one attempt.
    func makeRun(received: @escaping @Sendable (Int64) -> Void = { _ in }) -> PrefetchRun {
        var run = PrefetchRun(content) { if case .progress(let progress) = $0 { received(progress.bytes) } }
        (run.options, run.attempts) = (FetchOptions(priority: priority), 1)
        run.waitsForRateLimits = waitsForRateLimits
        return run
    }
}
