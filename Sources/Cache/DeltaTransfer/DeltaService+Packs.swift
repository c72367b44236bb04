import ChunkStore
import GoModule
import LayerDelta
import OCI
import PullThrough
import RegistryCore
import Support

/// The bases that this node offers for a missing layer or module zip.
package struct DeltaChoice: Sendable {
    /// The digest of a zip is not known yet, and is that of no bytes.
    fileprivate let target: TargetLayer
    fileprivate var candidates: [BaseCandidate] = []
    /// Why the file is fetched whole if nothing is offered.
    fileprivate var reason = WholeLayerReason.noBase
    package fileprivate(set) var bases: [LayerName] = []
    package fileprivate(set) var otherLayers: [BaseOffer.Layer] = []
    /// Whether a denser compression is wanted if no base is of use.
    package fileprivate(set) var acceptsNone = false
}

/// Finds the stored bases of many files, and lists the images of each repository only once.
package struct DeltaChooser: Sendable {
    fileprivate let context: DeltaContext
    fileprivate var ownImages: [Repository: [CachedImage]] = [:]
    fileprivate var otherImages: [Repository: [CachedImage]] = [:]

    /// Returns nil for a file that is neither a layer nor a zip.
    package mutating func choice(for name: ReferenceName, digest: Digest?, size: Int64) async -> DeltaChoice?
    {
        let settings = context.settings.withLock { $0 }
        if let zip = ModuleFile(zip: name) {
            guard settings.isEnabled, size >= TargetLayer.smallest else { return nil }
            var choice = DeltaChoice(
                target: TargetLayer(name: LayerName(zip, Digest(of: [UInt8]())), size: size))
            choice.candidates = await ZipBases.find(for: zip, in: context.store)
            choice.bases = choice.candidates.map(\.name)
            return choice.bases.isEmpty ? nil : choice
        }
        guard let digest, let repository = RepositoryKey(name.text)?.value, size <= DeltaHeader.sizeLimit,
            let lister = try? await context.store.peekReference(repository.partName(of: digest)),
            let manifest = try? await context.store.parsedManifest(lister.digest)
        else { return nil }
        let target = TargetLayer(name: LayerName(repository, digest), size: size, siblings: manifest.layers)
        guard target.descriptor?.isArchive == true else { return nil }
        guard size >= TargetLayer.smallest else { return DeltaChoice(target: target, reason: .small) }
        guard settings.isEnabled else { return DeltaChoice(target: target, reason: .disabled) }
        var choice = DeltaChoice(target: target)
        choice.candidates = await context.affordable(
            candidates(for: target, in: repository, includesPrivate: lister.access == .private), for: target)
        var request = DeltaRequest(target: target.name, bases: [], effort: settings.effort)
        request.offer(choice.candidates, acceptsNone: true)
        choice.bases = request.bases
        choice.otherLayers = request.held.layers
        // A large layer without a base does not become small.
        choice.acceptsNone =
            (settings.isMetered || target.isUncompressed) && (target.isSmall || !choice.candidates.isEmpty)
        return choice
    }

    private mutating func candidates(
        for target: TargetLayer, in repository: Repository, includesPrivate: Bool
    )
        async -> [BaseCandidate]
    {
        func candidates(among images: [CachedImage]) -> [BaseCandidate] {
            BaseFinder.candidates(
                for: target, among: images.map { ($0, nil) }, includesPrivate: includesPrivate)
        }
        if ownImages[repository] == nil {
            ownImages[repository] = await context.finder.images(of: repository)
        }
        let own = ownImages[repository] ?? []
        if target.isSmall { return candidates(among: own) }
        if otherImages[repository] == nil {
            otherImages[repository] = await context.finder.images(besides: repository)
        }
        return candidates(among: own + (otherImages[repository] ?? []))
    }
}

/// Deltas that travel in a pack, with the other files of a revision.
extension DeltaService {
    package var isMetered: Bool { context.settings.withLock { $0.isMetered } }

    // MARK: at the sender

    /// Returns nil unless this node has the bytes under the given name.
    package func storedSize(of layer: LayerName) async -> Int64? {
        guard let reference = try? await context.store.peekReference(layer.reference),
            reference.digest == layer.digest, (try? await context.store.holding(layer.digest)) != nil
        else { return nil }
        return reference.size
    }

    /// Waits for the delta of a stored layer, however long the encoders are busy.
    /// - Parameter mayRead: returns whether a base is stored and the requester may read it.
    /// - Returns: nil once the delta exceeds `limit` bytes.
    /// - Throws: `WholeLayerReason`.
    package func completeDelta(
        _ request: DeltaRequest, size: Int64, limit: Int64, for requester: DeltaRequester,
        mayRead: (LayerName) async -> Bool
    ) async throws -> FileSlice? {
        var request = request
        request.poll.isBackground = true
        while true {
            try Task.checkCancellation()
            let resolution = await sender.resolve(request, for: requester, target: .stored) { base, _ in
                await mayRead(base) ? .stored : .unavailable
            }
            switch resolution {
            case .ready(let delta):
                return try await follow(
                    delta, of: TargetLayer(name: request.target, size: size), limit: limit)
            case .pending(.refused(let reason)): throw reason
            // The sender is still choosing the bases, and has waited for that.
            case .pending: continue
            }
        }
    }

    private func follow(_ delta: DeltaSender.ReadableDelta, of target: TargetLayer, limit: Int64) async throws
        -> FileSlice?
    {
        while true {
            let file: DeltaFile
            // Each call keeps the delta's place in the queue.
            do { file = try await sender.file(of: delta) } catch WholeLayerReason.busy {
                try await context.clock.sleep(for: .milliseconds(500))
                continue
            }
            let state = try await file.state.wait(within: .seconds(5), clock: context.clock) {
                $0.size > limit || $0.hasEnded
            }
            if let failure = state.failure { throw WholeLayerReason(failure) }
            guard state.size <= limit else { return nil }
            guard state.isComplete else { continue }
            if target.isSaved(byDeltaOf: state.size) {
                return FileSlice(file: file.file, range: 0..<state.size)
            }
            var frames = FrameReader { range, _ in try await file.read(range) }
            throw try await frames.header(of: target.name.digest).isOpaque
                ? WholeLayerReason.unknownEncoder : .unrelated
        }
    }

    // MARK: at the receiver

    package func makeChooser() -> DeltaChooser { DeltaChooser(context: context) }

    /// Keeps the downloads of a file that start during `body` from requesting a delta.
    package func bypassing(_ name: ReferenceName, _ body: () async throws -> Void) async rethrows {
        bypassed.update { _ = $0.insert(name) }
        defer { bypassed.update { _ = $0.remove(name) } }
        try await body()
    }

    /// Counts a file that has arrived whole.
    /// - Parameter reason: the label of the sender's reason, or empty if no delta was requested.
    package func countWhole(_ choice: DeltaChoice, reason: String) {
        count(WholeLayerReason.allCases.first { $0.label == reason } ?? choice.reason, choice)
    }

    private func count(_ reason: WholeLayerReason, _ choice: DeltaChoice) {
        let hasBase = reason == .disabled ? nil : choice.candidates.contains { $0.rank != .other }
        context.wholeLayers.begin(choice.target, hasBase: hasBase)
        context.count(reason, choice.target.name)
    }

    /// Rebuilds a file from a delta against the offered bases, and counts the outcome.
    /// - Parameter isPublic: whether anyone may read the bytes before their digest is verified.
    package func apply(
        _ delta: [UInt8], _ choice: DeltaChoice, target: Digest, isPublic: Bool,
        write: ([UInt8]) async throws -> Void
    ) async throws {
        let bases = Set(choice.candidates.filter { $0.isPublic || !isPublic }.map(\.name.digest))
        let frames = FrameReader { range, _ in
            guard range.upperBound <= delta.count else { throw WireError.truncated }
            return Array(delta[Int(range.lowerBound)..<Int(range.upperBound)])
        }
        do {
            try await apply(
                frames, for: target, mayRead: { bases.contains($0) },
                expect: { if $0 != choice.target.size { throw DeltaError.wrongSubject } }, write: write)
            context.count(delta: Int64(delta.count), of: choice.target, isOpaque: false)
        } catch {
            try Task.checkCancellation()
            context.logger.warning("failed to apply the delta for \(choice.target.name): \(error)")
            count(WholeLayerReason(error), choice)
            throw error
        }
    }
}
