import FleetModel
import FleetPack
import Gossip
import Logging
import OCI
import PeerExchange
import Prefetch
import SiteClients
import Support

/// Fetches the content of one revision during one attempt: from the neighbors if they have it, in packs from the
/// parent, and object by object whatever these lack.
struct RevisionFetcher: Sendable {
    let revision: Rollout
    private let environment: FleetEnvironment
    private let prefetcher: Prefetcher
    private let records: SiteRecords
    private let neighbors: @Sendable () -> [NodeID]
    /// Nil without a parent, and once it has failed to send a pack.
    private var link: PackLink?
    /// The images whose attachments the image pack has not settled; nil before that pack.
    private var unchecked: [ImageReference]?

    init(
        _ revision: Rollout, _ environment: FleetEnvironment,
        _ records: SiteRecords,
        neighbors: @escaping @Sendable () -> [NodeID]
    ) {
        self.revision = revision
        self.environment = environment
        prefetcher = environment.prefetcher.including(platformsOf: revision.content)
        self.records = records
        self.neighbors = neighbors
        link = environment.packLink
    }

    private var rollout: String { revision.name }
    private var content: Rollout.Content { revision.content }

    /// The images of the active revision, whose attachments were fetched with it.
    private var installed: Set<ImageReference> {
        Set(records.records.value[rollout]?.active.content.imageReferences.map(\.withoutTag) ?? [])
    }

    /// Fetches the missing manifests, and lists the other missing parts.
    /// - Parameter mayDownload: whether the window is open, so that the attachments arrive with the manifests.
    mutating func survey(mayDownload: Bool) async throws -> Prefetcher.Survey {
        let references = content.imageReferences
        let files = try content.moduleFiles()
        let stored = try await prefetcher.examine(references, files)
        guard stored.lacksManifests else { return stored }
        return try await withImagePack(includesAttachments: mayDownload) { [prefetcher] in
            try await prefetcher.survey(references, files: files)
        }
    }

    /// Fetches the attachments of the images.
    /// - Throws: if an attestation cannot be fetched now. The other attachments are optional.
    mutating func fetchAttachments() async throws {
        try await fetchNewAttachments()
        try await prefetcher.fetchAttestations(of: content.imageReferences)
    }

    /// Fetches the attestations that an active revision lacks, for example those of a platform that was added later.
    func repairAttestations() async {
        let prefetcher = prefetcher
        let key = "\(rollout)/\(revision.id)/\(prefetcher.platforms)"
        let now = environment.clock.now
        guard records.fetchedAttachments.value.value(for: key, now: now) == nil else { return }
        do {
            try await prefetcher.fetchAttestations(of: content.imageReferences)
            records.fetchedAttachments.update { $0.set(true, for: key, until: now + .seconds(600)) }
        } catch {
            guard !Task.isCancelled else { return }
            records.logger.warning(
                "failed to fetch an attestation of rollout \(rollout), which docker 29 needs: \(error)")
        }
    }

    /// Fetches the attachments of all images except those for which the parent knows of no new ones.
    private mutating func fetchNewAttachments() async throws {
        let key = "\(rollout)/\(revision.id)"
        let now = environment.clock.now
        // An attempt that waits for its window is repeated at every interval.
        guard records.fetchedAttachments.value.value(for: key, now: now) == nil else { return }
        if unchecked == nil { try await withImagePack(includesAttachments: true) {} }
        let unfinished = await prefetcher.fetchAttachments(
            of: unchecked ?? content.imageReferences, revalidates: unchecked != nil, width: 4)
        if unfinished.isEmpty {
            records.fetchedAttachments.update { $0.set(true, for: key, until: now + .seconds(600)) }
        }
    }

    /// Fetches all parts that it can, and then throws the first failure.
    /// - Parameter received: is given the source of the number of bytes so far.
    func fetch(_ parts: [Prefetcher.Part], received: Watched<@Sendable () -> Int64>) async throws {
        let needed = await withoutNeighbors(parts)
        guard let link, !needed.isEmpty else {
            return try await prefetcher.fetch(parts) { count in received.update { $0 = { count } } }
        }
        let list = PackList(content)
        let pack = await FilePack(
            for: needed, in: list, of: rollout, link, prefetcher, environment.node.deltas)
        let largeBytes = Watched(Int64(0))
        let otherBytes = Watched(Int64(0))
        received.update { $0 = { pack.fetchedParts.values.reduce(largeBytes.value + otherBytes.value, +) } }
        async let large: Void = prefetcher.fetch(pack.largeParts) { count in largeBytes.update { $0 = count }
        }
        try await fetch(pack, as: PackClaims.Subject(rollout: rollout, listID: list.id, kind: .files))
        var failure: (any Error)?
        do { try await large } catch { failure = error }
        let attempted = Set(pack.fetchedParts.keys).union(pack.largeParts.map(\.name))
        try await prefetcher.fetch(parts.filter { !attempted.contains($0.name) }) { count in
            otherBytes.update { $0 = count }
        }
        // The pack has the confirmations for blobs that are stored under other names.
        withExtendedLifetime(pack) {}
        if let failure { throw failure }
    }

    /// Does nothing if a neighbor has fetched the pack.
    private func fetch(_ pack: FilePack, as subject: PackClaims.Subject) async throws {
        guard try await claim(subject) else { return }
        do {
            try await pack.fetch()
            records.claims.set(.done, for: subject)
        } catch {
            records.claims.set(.idle, for: subject)
            try Task.checkCancellation()
            log(error)
        }
    }

    /// Runs `body` while the image pack is preloaded, and then stores the pack's attachments.
    private mutating func withImagePack<Value>(includesAttachments: Bool, _ body: () async throws -> Value)
        async throws -> Value
    {
        guard let link, !content.images.isEmpty else { return try await body() }
        let list = PackList(content)
        let subject = PackClaims.Subject(
            rollout: rollout, listID: list.id, kind: includesAttachments ? .images : .manifests)
        let hasClaim = try await claim(subject)
        var state = PackClaims.State.idle
        defer { records.claims.set(state, for: subject) }
        let pack = try await ImagePack(
            list, of: rollout, installed: installed, includesContent: hasClaim,
            includesAttachments: includesAttachments, link, prefetcher)
        defer { withExtendedLifetime(pack) {} }
        if let failure = pack.failure {
            self.link = nil
            log(failure)
        }
        let value = try await body()
        if includesAttachments {
            let all = content.imageReferences
            var unfinished: [ImageReference] = []
            await pack.bypassing(environment.node.deltas) { [prefetcher] in
                // This node may have cached that an attachment does not exist.
                unfinished = await prefetcher.fetchAttachments(
                    of: all.filter(pack.images.contains), revalidates: true, width: 4)
            }
            try Task.checkCancellation()
            unchecked = unfinished + all.filter { !pack.images.contains($0) && !pack.unchanged.contains($0) }
        }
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
