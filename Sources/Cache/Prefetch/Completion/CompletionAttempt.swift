import ChunkStore
import Logging
import OCI
import PullThrough
import RegistryCore
import Support

/// One attempt to fetch what a zone lacks of a pulled image. It fetches one part at a time, and ends at the first
/// failure that another attempt could overcome.
struct CompletionAttempt {
    enum Result: Sendable {
        /// Nothing is left that a later attempt could fetch.
        case finished
        /// No request has failed, but the rest must wait.
        case postponed(Duration)
        case failed
    }

    /// Ends the attempt early.
    private struct Stop: Error {
        let result: Result
        let reason: String
    }

    /// On a metered link, the largest part other than a layer that is fetched.
    private static let meteredLimit: Int64 = 1 << 20
    /// The same on other links, for an image that was not pulled.
    private static let smallLimit = ImageGraph.Limits.attachmentBytes
    /// How often a job looks whether its registry may be asked again. That causes no traffic.
    private static let pollInterval = Duration.seconds(5)

    private let image: PulledImage
    private let environment: ImageCompleter.Environment
    private let logger: Logger
    private var prefetcher: Prefetcher
    /// The bytes of the parts that were fetched.
    private var fetchedBytes: Int64 = 0

    init(_ image: PulledImage, store: ChunkStore, environment: ImageCompleter.Environment, logger: Logger) {
        self.image = image
        self.environment = environment
        self.logger = logger
        prefetcher = Prefetcher(
            store, content: environment.content(image.rights), directory: environment.directory, platforms: []
        )
        prefetcher.waitsForRateLimits = false
    }

    private var store: ChunkStore { prefetcher.store }

    /// Whether the zone lacks a part that this node may fetch. It sends no request to the registry.
    func isNeeded() async throws -> Bool {
        let survey = try await examine([image.manifest] + image.attestations)
        guard await !wanted(survey.manifests + survey.missing).isEmpty else { return false }
        return image.fetchesLayers ? true : try await hasLayers()
    }

    /// Whether the zone has the layers of the image's own manifest, and there is at least one.
    private func hasLayers() async throws -> Bool {
        var manifest = try await store.parsedManifest(image.manifest)
        if manifest == nil {
            manifest = await environment.neighborsManifest(image.manifest, image.repository)?.manifest
        }
        let outline = manifest.flatMap(ManifestOutline.init)
        let layers = ImageParts.list(of: image.manifest) { _ in outline }.flatMap { $0.digests(.layer) }
        var absent: [Digest] = []
        for layer in Set(layers) where try await store.holding(layer) == nil { absent.append(layer) }
        let held = await environment.heldByNeighbors(absent, image.repository)
        return !layers.isEmpty && held.count == absent.count
    }

    /// - Parameter mayContinue: called before each part. It returns false if the client is pulling again.
    mutating func run(mayContinue: () -> Bool) async -> Result {
        do {
            // The image itself must not wait for the quota that its attestation needs.
            for manifest in [image.manifest] + image.attestations {
                do {
                    try await complete(manifest, mayContinue: mayContinue)
                } catch let failure as ContentFailure
                    where [.notFound, .denied, .invalid].contains(failure.kind)
                {
                    // Clients cannot get this part from the registry either.
                    logger.info("cannot complete \(image.reference): \(failure)")
                    if manifest == image.manifest { return .finished }
                }
            }
            if fetchedBytes > 0 {
                logger.info(
                    "fetched missing parts of \(image.reference)", metadata: ["bytes": "\(fetchedBytes)"])
            }
            return .finished
        } catch let stop as Stop {
            logger.debug("postponed the completion of \(image.reference): \(stop.reason)")
            return stop.result
        } catch {
            if Task.isCancelled { return .postponed(.zero) }
            logger.info("failed to complete \(image.reference); trying again later: \(error)")
            return .failed
        }
    }

    private mutating func complete(_ manifest: Digest, mayContinue: () -> Bool) async throws {
        var survey = try await examine([manifest])
        if let missing = survey.manifests.first {
            if environment.registry(image.repository.registry).isQuotaLow, await !wanted([missing]).isEmpty {
                throw Stop(result: .postponed(Self.pollInterval), reason: "the registry's quota is low")
            }
            try await fetchFirst(of: [missing], mayContinue: mayContinue)
            survey = try await examine([manifest])
        }
        let parts = await wanted(survey.missing).sorted { $0.size < $1.size }
        for position in parts.indices {
            try await fetchFirst(of: parts[position...], mayContinue: mayContinue)
        }
    }

    private func examine(_ manifests: [Digest]) async throws -> Prefetcher.Survey {
        let images = manifests.map { ImageReference(image.repository, tag: nil, digest: $0) }
        return try await StoreUse.unrecorded { try await prefetcher.examine(images, []) }
    }

    /// Returns the parts that no neighbor has, and that the link may carry.
    private func wanted(_ parts: [Prefetcher.Part]) async -> [Prefetcher.Part] {
        let affordable = parts.filter { part in
            if part.isStored, image.fetchesLayers || !part.isLayer { return true }
            if image.fetchesLayers, !environment.isMetered { return true }
            return !part.isLayer && part.size <= (environment.isMetered ? Self.meteredLimit : Self.smallLimit)
        }
        guard !affordable.isEmpty else { return [] }
        let held = await environment.heldByNeighbors(affordable.compactMap(\.digest), image.repository)
        return affordable.filter { $0.digest.map(held.contains) != true }
    }

    /// Fetches the first of the parts if all of them fit, because some would be of no use.
    private mutating func fetchFirst(of parts: ArraySlice<Prefetcher.Part>, mayContinue: () -> Bool)
        async throws
    {
        guard let part = parts.first else { return }
        guard mayContinue() else {
            throw Stop(result: .postponed(.seconds(1)), reason: "the client is still pulling")
        }
        guard environment.registry(image.repository.registry).isAsked else {
            throw Stop(
                result: .postponed(Self.pollInterval),
                reason: "the registry is unreachable or limits the rate")
        }
        let bytes = parts.reduce(0) { $0 + ($1.isStored ? 0 : $1.size) }
        guard try await store.makeRoomSparingUsedContent(for: bytes) else {
            throw ContentFailure(.noSpace, "\(bytes) bytes do not fit beside the content in use")
        }
        try await prefetcher.fetch([part])
        guard try await store.peekReference(part.name) != nil else { throw Prefetcher.notStored(part, store) }
        if !part.isStored { fetchedBytes += part.size }
    }
}
