import ChunkStore
import GoModule
import HostedLog
import OCI
import PeerExchange
import PullThrough
import Support
import Upstream

/// Finds hosted blobs on peers and fetches them.
extension Replicator {
    /// A blob that reachable peers or the bucket can serve.
    package struct Location: Sendable {
        package var size: Int64
        package var holders: [PeerName]
    }

    /// Asks the reachable peers which of these blobs they have in a group.
    package func locate(_ digests: [Digest], in group: HostedGroup) async -> [Digest: Location] {
        await waitUntilReady()
        var found: [Digest: Location] = [:]
        for batch in digests.batches(of: ReplicationRequest.blobLimit).map(Array.init) {
            let peers = reachablePeers(of: group).sorted { $0.member.isNear && !$1.member.isNear }
            let replies = await each(peers) { peer -> LocateReply? in
                guard let bytes = await self.call(.locate(group, batch), at: peer) else { return nil }
                return await self.parse(bytes, from: peer, as: LocateReply.init(parsing:))
            }
            for peer in peers.map(\.member.name) {
                for blob in replies[peer]?.blobs ?? [] {
                    found[blob.digest, default: Location(size: blob.size, holders: [])].holders.append(peer)
                }
            }
        }
        for peer in peers() where peer.link == .legacy && peer.shares(group) {
            for digest in digests where peer.holdings.contains(digest) {
                guard let size = hosted.read({ $0.uses.size(of: digest, in: group) }) else { continue }
                found[digest, default: Location(size: size, holders: [])].holders.append(peer.member.name)
            }
        }
        for blob in await bucket?.locate(digests.filter { found[$0] == nil }, in: group) ?? [] {
            found[blob.digest] = Location(size: blob.size, holders: [])
        }
        return found
    }

    /// Stores the blobs of a group that this node lacks.
    /// - Parameter peer: a peer that probably has them.
    package func fetch(_ blobs: [HostedBlob], of group: HostedGroup, preferring peer: PeerName?) async
        -> StoreReply
    {
        guard !blobs.isEmpty else { return .stored }
        let digests = blobs.map(\.digest)
        return await hosted.reserving(digests) {
            do {
                var missing = try await absent(blobs)
                let fetched = missing.map(\.digest)
                guard await store.couldHold(missing.reduce(0) { $0 + $1.size }) else { return .full }
                if let peer, !missing.isEmpty {
                    await download(missing.map { ($0, [peer]) }, of: group, announced: blobs)
                    missing = try await absent(missing)
                }
                if !missing.isEmpty, store.refusal == nil || peer == nil {
                    let locations = await locate(missing.map(\.digest), in: group)
                    await download(
                        missing.compactMap { blob in locations[blob.digest].map { (blob, $0.holders) } },
                        of: group)
                    missing = try await absent(missing)
                }
                try await retain(blobs.filter { !missing.contains($0) }, fetched: fetched, of: group)
                guard let first = missing.first else { return .stored }
                return store.refusal != nil ? .full : .failed("no reachable node could send \(first.digest)")
            } catch StoreError.noSpace {
                return .full
            } catch {
                return .failed("\(error)")
            }
        }
    }

    /// Stores those blobs that a reachable peer has, without waiting for an unavailable bucket.
    func fetchFromPeers(_ blobs: [HostedBlob], of group: HostedGroup) async {
        let locations = await locate(blobs.map(\.digest), in: group)
        _ = await fetch(
            blobs.filter { locations[$0.digest]?.holders.isEmpty == false }, of: group, preferring: nil)
    }

    private func absent(_ blobs: [HostedBlob]) async throws -> [HostedBlob] {
        let absent = Set(try await store.absentBlobs(among: blobs.map(\.digest)))
        return blobs.filter { absent.contains($0.digest) }
    }

    /// Makes stored blobs servable under the group's names, and protects those whose manifest is still to come.
    private func retain(_ blobs: [HostedBlob], fetched: [Digest], of group: HostedGroup) async throws {
        guard let repository = group.repository else {
            await hosted.refresh(blobs.map(\.digest))
            for digest in fetched {
                if let name = Self.temporaryName(digest) { try await store.removeReference(name) }
            }
            return
        }
        let unlisted = hosted.read { state in
            blobs.filter {
                !state.uses.contains($0.digest, in: group)
                    && !state.uploads.contains($0.digest, in: group.description)
            }
        }
        if !unlisted.isEmpty {
            let linked = try await hosted.linkedBlobs(unlisted.map(\.digest), in: repository)
            let now = hosted.clock.milliseconds()
            let links = unlisted.filter { linked[$0.digest] == nil }.map {
                repository.link(to: $0, time: now)
            }
            if !links.isEmpty { try await store.setReferences(links) }
            try await hosted.addUploads(unlisted, to: repository, isDurable: false)
        }
        // Another task may have stored a blob without writing its references yet.
        let changed = fetched + blobs.map(\.digest).filter { !hosted.holds($0) }
        if !changed.isEmpty { await hosted.refresh(changed) }
    }

    private func download(
        _ blobs: [(blob: HostedBlob, holders: [PeerName])], of group: HostedGroup,
        announced: [HostedBlob] = []
    ) async {
        await Self.inParallel(blobs, atOnce: 4) { [self] blob, holders in
            if hosted.read({ $0.manifest(blob.digest, in: group.description) }) != nil {
                for holder in holders where await fetchManifest(blob.digest, of: group, from: holder) {
                    return true
                }
                if let bytes = await bucket?.manifest(blob.digest, size: blob.size) {
                    _ = try? await store.keep(bytes, expecting: blob.digest, references: [], sync: false)
                }
            } else if let request = request(for: blob, of: group, holders: holders, announced: announced),
                let failure = await coordinator.bring(request)
            {
                logger.debug("failed to fetch a replica of \(blob.digest) for \(group): \(failure)")
            }
            return true
        }
    }

    /// The name under which a module's file is stored until all of it is verified.
    private static func temporaryName(_ digest: Digest) -> ReferenceName? {
        try? ReferenceName("hosted-part/\(digest)")
    }

    /// Returns the request that fetches a hosted blob from peers or the bucket.
    /// - Parameter announced: the `ModuleRecord.files` of a module version whose record is still to come.
    package func request(
        for blob: HostedBlob, of group: HostedGroup, holders: [PeerName], announced: [HostedBlob] = []
    ) -> FetchRequest? {
        let (remote, local): (ReferenceName?, ReferenceName?)
        if let module = group.module {
            let files = hosted.read { $0.module(group.description)?.files } ?? announced
            let kind = zip([ModuleFile.Kind.info, .mod, .zip], files).first { $1.digest == blob.digest }?.0
            (remote, local) = (
                kind.flatMap { try? ModuleFile(module, $0).name }, Self.temporaryName(blob.digest)
            )
        } else {
            let link = group.repository?.referenceName(of: blob.digest)
            (remote, local) = (link, link)
        }
        guard let remote, let local else { return nil }
        var peers = PeerFetchRequest(
            ask: ContentRequest(.blob(blob.digest), under: remote), admitsPrivate: true)
        peers.holders = holders
        let source: any BodySource =
            bucket?.source(of: blob.digest) ?? PeerOnlySource(name: group.description)
        return FetchRequest(
            name: local, expected: blob.digest, limit: 1 << 40, contentType: MediaType.octets,
            access: .private,
            peers: bucket != nil && holders.isEmpty ? nil : peers,
            sources: [Fallback(source, onAnyFailure: true)],
            verifier: { DigestVerifier() })
    }

    // MARK: manifests

    /// Returns the verified bytes of a manifest from a peer.
    func manifestBytes(_ digest: Digest, of group: HostedGroup, from peer: PeerName) async -> [UInt8]? {
        guard let link = group.repository?.referenceName(of: digest) else { return nil }
        return await client?.document(digest, as: link, limit: Int(Manifest.limit), of: peer)
    }

    private func fetchManifest(_ digest: Digest, of group: HostedGroup, from peer: PeerName) async -> Bool {
        guard let bytes = await manifestBytes(digest, of: group, from: peer) else { return false }
        return (try? await store.keep(bytes, expecting: digest, references: [], sync: false)) != nil
    }

    /// Stores manifests without names. It gives up after a few failures; repair fetches the rest.
    /// - Returns: whether all are stored.
    @discardableResult
    func fetchManifests(_ manifests: [(HostedGroup, Digest)], from peer: PeerName) async -> Bool {
        guard !manifests.isEmpty else { return true }
        await Self.inParallel(manifests, atOnce: 8) { await self.fetchManifest($1, of: $0, from: peer) }
        return (try? await store.absentBlobs(among: manifests.map(\.1)))?.isEmpty ?? false
    }

    /// Runs `body` for the elements on several workers. A worker ends when `body` returns false.
    private static func inParallel<Element: Sendable>(
        _ elements: [Element], atOnce: Int, _ body: @escaping @Sendable (Element) async -> Bool
    ) async {
        await withTaskGroup(of: Bool.self) { tasks in
            var rest = elements.dropFirst(atOnce)
            for element in elements.prefix(atOnce) { tasks.addTask { await body(element) } }
            while let continues = await tasks.next() {
                if continues, !Task.isCancelled, let element = rest.popFirst() {
                    tasks.addTask { await body(element) }
                }
            }
        }
    }
}
