import GoModule
import PullThrough
import Support
import Upstream

/// The data source of a `SumDBClient`. It tries the store first, then imports and peers, then the database.
struct StoreFirstSource: SumDBSource {
    /// False while a result must be computed without data from peers.
    @TaskLocal static var asksPeers = true

    /// The neighbor whose copies are being verified. While it is set, tiles come from no other source.
    @TaskLocal static var copySource: CopySource?
    /// The maximum size of a signed tree head, in bytes.
    static let headLimit: Int64 = 64 << 10

    let name: String
    let upstream: Upstream
    let parents: [Upstream]
    let responseTimeout: Duration?
    let relays: SumDBProxies
    var prefersRelays = false
    let pool: UpstreamPool
    let sumStore: SumDBStore
    let peers: (any PeerClient)?
    let borrowed = ImportedTiles()
    /// Concurrent lookups need the same tiles at the right edge of the tree.
    private let tileDownloads = SingleFlight<Tile, Result<[UInt8], any Error>>()

    func get(_ path: String, limit: Int64) async throws -> [UInt8] { try await answer(path, limit).bytes }

    private func answer(_ path: String, _ limit: Int64) async throws -> (
        metadata: UpstreamMetadata, bytes: [UInt8]
    ) {
        if !parents.isEmpty {
            do throws(UpstreamFailure) { return try await parentsAnswer(path, limit) } catch {
                // A client node asks the database itself if its site cannot.
                guard error.isOfSite, error.permitsNext(true) else { throw error }
            }
        }
        if prefersRelays,
            let answer = try await relays.whole(path, limit: limit, timeout: responseTimeout, pool)
        {
            return answer
        }
        var request = UpstreamRequest(upstream.base.appending(path), limit: limit)
        request.timeout = responseTimeout
        request.failsFast = true
        request.restDeadline = relays.isEmpty ? pool.restDeadline : nil
        do throws(UpstreamFailure) {
            return try await pool.withRetries { [request] () throws(UpstreamFailure) in
                try await pool.whole(request, from: upstream)
            }
        } catch {
            guard !relays.isEmpty, !prefersRelays, error.isNobodyThere,
                let answer = try await relays.whole(path, limit: limit, timeout: responseTimeout, pool)
            else { throw error }
            return answer
        }
    }

    private func parentsAnswer(
        _ path: String, _ limit: Int64
    ) async throws(UpstreamFailure) -> (metadata: UpstreamMetadata, bytes: [UInt8]) {
        let locations = parents.map { Fallback($0, onAnyFailure: true) }
        return try await locations.firstSuccess { parent throws(UpstreamFailure) in
            let location = parent.base.appending("sumdb/\(name)").appending(path)
            var request = UpstreamRequest(location, limit: limit)
            request.failsFast = true
            return try await pool.whole(request, from: parent)
        }.0
    }

    func latest() async throws -> [UInt8] { try await get("latest", limit: Self.headLimit) }

    func lookup(_ module: ModuleIdentity) async throws -> [UInt8] {
        let (metadata, bytes) = try await answer(
            SumDBRequest.lookup(module).requestPath, Int64(SumDBLookup.maximumByteCount))
        sumStore.note(isPrivate: metadata.authenticated)
        return bytes
    }

    func tile(_ tile: Tile) async throws -> [UInt8] {
        if let cached = await sumStore.tile(tile) { return cached }
        return try await fetch(tile).hashes
    }

    /// Gets a tile that the store lacks.
    func fetch(_ tile: Tile) async throws -> (hashes: [UInt8], isFromPeer: Bool) {
        if let neighbor = Self.copySource { return (try await self.tile(tile, from: neighbor), true) }
        if let lent = await borrowed.tile(tile) { return (lent, false) }
        if let given = await tileFromPeers(tile) { return (given, true) }
        let download = RequestChain.carrying { () -> Result<[UInt8], any Error> in
            let limit = Int64(tile.byteCount ?? 16 << 20)
            do { return .success(try await get(SumDBRequest.tile(tile).requestPath, limit: limit)) } catch {
                return .failure(error)
            }
        }
        return (try await tileDownloads.run(tile, download).0.get(), false)
    }

    func save(_ tiles: [(tile: Tile, hashes: [UInt8])]) async { await sumStore.keep(tiles) }

    func save(_ head: SignedTreeHead) async throws { try await sumStore.keepNewest(head) }
}
