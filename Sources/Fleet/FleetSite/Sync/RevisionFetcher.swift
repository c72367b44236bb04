import FleetModel
import FleetPack
import Gossip
import Logging
import OCI
import PeerExchange
import Prefetch
import Support

/// Fetches the content of one revision during one attempt: from the neighbors if they have it, in packs from the
/// parent, and object by object whatever these lack.
struct RevisionFetcher: Sendable {
    /// How long a pack's attachments count as current.
    private static let packLifetime = Duration.seconds(120)

    let revision: Rollout
    private let environment: FleetEnvironment
    private let records: SiteRecords
    private let neighbors: @Sendable () -> [NodeID]
    /// Nil without a parent, and once it has failed to send a pack.
    private var link: PackLink?
    private var images: (pack: ImagePack, expiry: ContinuousClock.Instant)?

    init(
        _ revision: Rollout, _ environment: FleetEnvironment,
        _ records: SiteRecords,
        neighbors: @escaping @Sendable () -> [NodeID]
    ) {
        self.revision = revision
        self.environment = environment
        self.records = records
        self.neighbors = neighbors
        link = environment.packLink
    }

    private var rollout: String { revision.name }
    private var content: Rollout.Content { revision.content }
    private var prefetcher: Prefetcher { environment.prefetcher }

    /// The images of the active revision, whose attachments were fetched with it.
    private var installed: Set<ImageReference> {
        Set(records.records.value[rollout]?.active.content.imageReferences.map(\.withoutTag) ?? [])
    }

    /// Fetches the missing manifests, and lists the other missing parts.
    mutating func survey() async throws -> Prefetcher.Survey {
        let references = content.imageReferences
        let files = try content.moduleFiles()
        let stored = try await prefetcher.examine(references, files)
        guard stored.lacksManifests else { return stored }
        return try await withImagePack { [prefetcher] _ in
            try await prefetcher.survey(references, files: files)
        }
    }

    /// Fetches the attachments of the new images, and those that the parent knows to be new for the others.
    mutating func fetchAttachments() async throws {
        let key = "\(rollout)/\(revision.id)"
        let now = environment.clock.now
        // An attempt that waits for its window is repeated at every interval.
        guard records.fetchedAttachments.value.value(for: key, now: now) == nil else { return }
        let all = content.imageReferences
        let unfinished = try await withImagePack { [prefetcher, installed] packed in
            let others = all.filter { !packed.contains($0) && !installed.contains($0.withoutTag) }
            // This node may have cached that an attachment does not exist.
            return await prefetcher.fetchAttachments(
                of: all.filter(packed.contains), revalidates: true, width: 4)
                + prefetcher.fetchAttachments(of: others, width: 4)
        }
        if unfinished.isEmpty {
            records.fetchedAttachments.update { $0.set(true, for: key, until: now + .seconds(600)) }
        }
    }

    /// Fetches all parts that it can, and then throws the first failure.
    /// - Parameter received: is given the source of the number of bytes so far.
    func fetch(_ parts: [Prefetcher.Part], received: Watched<@Sendable () -> Int64>) async throws {
        var pack: FilePack?
        let needed = await withoutNeighbors(parts)
        let list = PackList(content)
        let subject = PackClaims.Subject(rollout: rollout, listID: list.id, kind: .files)
        if let link, !needed.isEmpty, try await claim(subject) {
            let files = FilePack(list, of: rollout, link, prefetcher, environment.node.deltas)
            pack = files
            received.update { $0 = { files.fetchedParts.values.reduce(0, +) } }
            do {
                try await files.fetch(needed)
                records.claims.set(.done, for: subject)
            } catch {
                records.claims.set(.idle, for: subject)
                try Task.checkCancellation()
                log(error)
            }
        }
        let fetched = pack?.fetchedParts ?? [:]
        let bytes = fetched.values.reduce(0, +)
        try await prefetcher.fetch(parts.filter { fetched[$0.name] == nil }) { count in
            received.update { $0 = { bytes + count } }
        }
        // The pack has the confirmations for blobs that are stored under other names.
        withExtendedLifetime(pack) {}
    }

    /// Runs `body` while the pack of manifests and attachments is preloaded.
    /// - Parameter body: gets the images that the pack has entries for.
    private mutating func withImagePack<Value>(_ body: (Set<ImageReference>) async throws -> Value)
        async throws
        -> Value
    {
        if let images, environment.clock.now < images.expiry { return try await body(images.pack.images) }
        images = nil
        guard let link, !content.images.isEmpty else { return try await body([]) }
        let list = PackList(content)
        let subject = PackClaims.Subject(rollout: rollout, listID: list.id, kind: .images)
        let hasClaim = try await claim(subject)
        var state = PackClaims.State.idle
        defer { records.claims.set(state, for: subject) }
        let pack = try await ImagePack(
            list, of: rollout, installed: installed, includesContent: hasClaim, link, prefetcher)
        images = (pack, environment.clock.now + Self.packLifetime)
        if let failure = pack.failure {
            self.link = nil
            log(failure)
        }
        let value = try await body(pack.images)
        if hasClaim { state = .done }
        return value
    }

    private func log(_ error: any Error) {
        records.logger.debug(
            "rollout \(rollout) is fetched object by object, because a pack has failed: \(error)")
    }

    // MARK: neighbors

    /// Returns the parts that no neighbor is known to have.
    private func withoutNeighbors(_ parts: [Prefetcher.Part]) async -> [Prefetcher.Part] {
        let nodes = Set(neighbors())
        guard let cluster = environment.node.cluster, !nodes.isEmpty else { return parts }
        var rest: [Prefetcher.Part] = []
        for part in parts {
            if await nodes.isDisjoint(with: cluster.holders(of: part)) || part.isStored { rest.append(part) }
        }
        return rest
    }

    private func claim(_ subject: PackClaims.Subject) async throws -> Bool {
        try await records.claims.claim(subject, clock: environment.clock.monotonic) {
            await withTaskGroup(of: (NodeID, PackClaims.State?).self) { group in
                for node in neighbors() {
                    group.addTask { (node, await ClaimResponder.state(of: subject, at: node, environment)) }
                }
                var states: PackClaims.Neighbors = ([], [])
                for await (node, state) in group {
                    if node.bytes.lexicographicallyPrecedes(environment.node.key.id.bytes) {
                        states.earlier.append(state)
                    } else {
                        states.later.append(state)
                    }
                }
                return states
            }
        }
    }
}
