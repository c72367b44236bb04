import ChunkStore
import Gossip
import PeerExchange
import Support

/// Assembles a blob from the chunks of other cached versions, and fetches only the missing chunks from a peer
/// (docs/cluster.md).
///
/// Nothing is taken on trust: every chunk, local or remote, must match its hash, and every assembled piece is
/// verified against the signed piece list before it is written, like a piece that is downloaded whole.
struct VersionDelta: Sendable {
    /// Smaller blobs are not worth an extra request.
    private static let smallest: Int64 = 64 << 10
    /// Larger blobs are not chunked for use as a delta base.
    private static let largestRelative: Int64 = 64 << 20
    /// The fraction of the blob that must be cached. Below this, fetching pieces is faster.
    private static let share = 0.25
    /// The maximum total size of the chunks in one request, in bytes.
    private static let batch = 512 << 10

    let ask: ContentRequest
    private let relatives: RelatedBlobs
    let digest: Digest
    let size: Int64
    /// The peer that has the blob. It also signed the piece list, so no peer is penalized for another peer's
    /// recipe.
    let node: NodeID
    /// The digests of all pieces.
    let pieces: [[UInt8]]
    let network: PeerNetwork
    let store: ChunkStore

    /// - Returns: nil if the name has no versions, the blob is too small, or the signer does not have all of
    ///   it.
    init?(
        _ request: ContentRequest, _ transfer: PeerTransfer, at node: NodeID, _ network: PeerNetwork,
        _ store: ChunkStore, _ names: SharedNames
    ) {
        // The blob is requested by name, or by digest under its name if peers' statements resolved the name.
        let name =
            switch request.subject {
            case .reference(let name): name
            case .blob: request.under
            }
        guard let relatives = name.flatMap({ names.relatives(of: $0) }),
            transfer.size >= Self.smallest, let digest = transfer.metadata.digest, transfer.signer == node,
            let pieces = transfer.wholeList()
        else { return nil }
        self.relatives = relatives
        (self.ask, self.digest, self.size, self.node) = (request, digest, transfer.size, node)
        (self.pieces, self.network, self.store) = (pieces, network, store)
    }

    /// The location in a related blob of a chunk of the new version.
    private struct Location {
        let object: StoredObject
        let range: Range<Int64>
    }

    /// Writes the blob into `ingest`. After a failure, the bytes written so far remain.
    func fill(_ ingest: Ingest) async throws {
        let relatives = try await relatives(store)
        guard !relatives.isEmpty, let recipe = await network.recipe(of: digest, size: size, ask, at: node),
            recipe.compression == nil
        else { return }
        var locations: [ChunkID: Location] = [:]
        for relative in relatives { try await add(relative, to: &locations) }
        let here = recipe.chunks.reduce(0) { sum, chunk in
            guard case .id(let id) = chunk.name, locations[id] != nil else { return sum }
            return sum + chunk.length
        }
        guard Double(here) >= Double(size) * Self.share else { return }
        try await Assembly(self, recipe, locations).write(into: ingest)
    }

    private func add(_ relative: Digest, to locations: inout [ChunkID: Location]) async throws {
        guard let object = try await store.peekObject(relative), object.size <= Self.largestRelative,
            let recipe = try await store.portableRecipe(of: relative)
        else { return }
        for (id, range) in try recipe.locations() where locations[id] == nil {
            locations[id] = Location(object: object, range: range)
        }
    }

    /// The state of one zip during assembly.
    private struct Assembly {
        let delta: VersionDelta
        let recipe: Recipe
        let locations: [ChunkID: Location]
        /// Chunks that were fetched from the peer and are needed again later.
        var fetched: [ChunkID: [UInt8]] = [:]

        init(_ delta: VersionDelta, _ recipe: Recipe, _ locations: [ChunkID: Location]) {
            (self.delta, self.recipe, self.locations) = (delta, recipe, locations)
        }

        /// Writes the blob in order, so that readers get the beginning first.
        func write(into ingest: Ingest) async throws {
            var work = self
            let writer = PieceWriter(
                size: delta.size, pieces: delta.pieces, output: { try await ingest.write($0, at: $1) },
                onMismatch: { [delta] in
                    delta.network.sentBadData(
                        delta.node,
                        what:
                            "the data rebuilt by the delta transfer of \(delta.ask) does not match the peer's checksums"
                    )
                })
            let layout = try RecipeLayout(
                chunks: recipe.chunks, entries: recipe.entries, segments: recipe.segments)
            for part in layout.parts {
                try Task.checkCancellation()
                if case .chunk(let number) = part {
                    try await writer.write(work.chunk(number))
                } else {
                    try await writer.write(recipe.bytes(of: part, layout))
                }
            }
            try await writer.finish()
        }

        private mutating func chunk(_ number: Int) async throws -> [UInt8] {
            let chunk = recipe.chunks[number]
            guard case .id(let id) = chunk.name else {
                throw PeerFailure.malformed("the chunk list has no hashes")
            }
            if let location = locations[id] {
                let bytes = try await location.object.read(location.range)
                if bytes.count == chunk.length, ChunkID(of: bytes) == id { return bytes }
            }
            if fetched[id] == nil { try await fetch(from: number) }
            // A malicious recipe may list the same chunk again with a different length.
            guard let bytes = fetched[id], bytes.count == chunk.length else {
                throw PeerFailure.malformed(
                    "a chunk in the delta transfer has a different length than the peer announced")
            }
            return bytes
        }

        /// Fetches the chunk at index `number` and the next missing chunks.
        private mutating func fetch(from number: Int) async throws {
            // Everything before this chunk has been written, so keep only the chunks that are needed again.
            var (wanted, seen, length) = ([ChunkID](), Set<ChunkID>(), 0)
            var again: Set<ChunkID> = []
            for (position, chunk) in recipe.chunks[number...].enumerated() {
                guard case .id(let id) = chunk.name, locations[id] == nil || position == 0 else { continue }
                if fetched[id] != nil { again.insert(id) }
                guard fetched[id] == nil, !seen.contains(id) else { continue }
                guard wanted.isEmpty || length + chunk.length <= VersionDelta.batch,
                    wanted.count < PeerRequest.chunkLimit
                else { break }
                seen.insert(id)
                wanted.append(id)
                length += chunk.length
            }
            fetched = fetched.filter { again.contains($0.key) }
            let chunks = try await delta.network.chunks(wanted, of: delta.digest, delta.ask, at: delta.node)
            for (id, bytes) in zip(wanted, chunks) { fetched[id] = bytes }
        }
    }
}
