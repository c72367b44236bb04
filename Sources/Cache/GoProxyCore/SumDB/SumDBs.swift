import ChunkStore
import FeatureSettings
import GoModule
import HTTPFront
import Logging
import NIOCore
import PullThrough
import Support
import Upstream

/// The configured checksum databases. They verify modules and serve the requests under `/sumdb/`.
public final class SumDBs: SumAuthority {
    package let databases: [SumDB]
    private let store: ChunkStore

    /// Loads the cached state of each database.
    /// - Parameter configurations: the databases in order. A module uses the first one whose patterns match.
    public init(
        _ configurations: [SumDBConfiguration], coordinator: FetchCoordinator, pool: UpstreamPool,
        missFor: Duration = .seconds(60), audit: any AuditLog = NoAuditLog(), logger: Logger
    ) async throws {
        var databases: [SumDB] = []
        for configuration in configurations {
            databases.append(
                try await SumDB(
                    configuration, coordinator: coordinator, pool: pool, missFor: missFor, audit: audit,
                    logger: logger))
        }
        self.databases = databases
        store = coordinator.store
    }

    public var names: [String] { databases.map(\.configuration.name) }

    // MARK: checking modules

    package func database(for module: ModulePath) -> SumDB? {
        databases.first { $0.configuration.patterns.matches(module) }
    }

    public func covers(_ module: ModulePath) -> Bool { database(for: module) != nil }

    public func recordsOnlyPublic(_ module: ModulePath) -> Bool {
        database(for: module)?.configuration.isWellKnown ?? false
    }

    public func sharesDatabase(_ first: ModulePath, _ second: ModulePath) -> Bool {
        covers(first) && database(for: first) === database(for: second)
    }

    public func lookup(_ module: ModuleIdentity) async -> SumLookup {
        guard let database = database(for: module.path) else {
            return .notFound("no checksum database is configured for \(module.path)")
        }
        switch await database.lookup(module) {
        case .success(let lookup): return .sums(lookup.lines(about: module))
        case .failure(.upstream(.refused(let refusal))) where refusal.isNotFound:
            return .notFound("\(database.configuration.name) has no record of \(module)")
        case .failure(.upstream(let failure)): return .unreachable("\(failure)")
        case .failure(.invalid(let reason)): return .invalid(reason)
        case .failure(.store(let reason)): return .unreachable(reason)
        }
    }

    // MARK: serving clients

    public func isPrivate(_ name: String) -> Bool {
        databases.contains { $0.configuration.name == name && $0.sumStore.isPrivate }
    }

    /// Returns why go would get no record from this node, or nil if it may get one.
    /// - Parameter module: the version that go is about to look up, if that is known.
    package func outage(of name: String, forLookupOf module: ModuleIdentity?) async -> GoProxyError? {
        guard let database = databases.first(where: { $0.configuration.name == name }) else { return nil }
        let failure: SumDBFailure
        if let module, self.database(for: module.path) === database {
            guard case .failure(let reason) = await database.lookup(module) else { return nil }
            failure = reason
        } else {
            // A node without a tree head has no records, but its peers may.
            guard database.source.peers == nil, case .failure(let reason) = await database.latest() else {
                return nil
            }
            failure = reason
        }
        let error = Self.error(failure)
        return GoResponses.isOutage(error.response) ? error : nil
    }

    /// Whether this is sum.golang.org at its own address, which go asks if no proxy offers it.
    package func isDefault(_ name: String) -> Bool {
        name == "sum.golang.org"
            && databases.contains { $0.configuration.name == name && $0.configuration.upstream.name == name }
    }

    public func respond(to asked: SumDBRequest, of name: String, _ request: Request) -> Answer {
        guard let database = databases.first(where: { $0.configuration.name == name }) else {
            return .now(Self.unknown(name))
        }
        switch asked {
        case .supported: return .now(Self.response([], cacheFor: 60))
        case .latest:
            if let head = database.served { return .now(Self.response(head.note, cacheFor: 60)) }
            return .later {
                switch await database.latest() {
                case .success(let head): Self.response(head.note, cacheFor: 60)
                case .failure(let failure): Self.error(failure).response
                }
            }
        case .lookup(let module):
            if let bytes = hot(module, in: database) { return .now(Self.response(bytes, cacheFor: 60)) }
            if request.forbidsFetching { return .later { await self.cached(module, in: database) } }
            return .later {
                do throws(GoProxyError) {
                    return Self.response(
                        try await self.record(of: module, in: name, withProof: request.wantsRenewal),
                        cacheFor: 60)
                } catch {
                    return error.response
                }
            }
        case .tile(let tile): return .later { await self.tile(tile, of: database, request) }
        }
    }

    /// Returns the record of a module version with a signed tree head.
    /// - Parameter withProof: whether the tiles that verify the record must be cached too, for later use.
    package func record(of module: ModuleIdentity, in name: String, withProof: Bool)
        async throws(GoProxyError) -> [UInt8]
    {
        guard let database = databases.first(where: { $0.configuration.name == name }) else {
            throw GoProxyError(.notFound, Self.unknown(name))
        }
        if let bytes = hot(module, in: database) { return bytes }
        switch await database.lookup(module) {
        case .success(let lookup):
            if withProof { await database.advance() }
            if let proven = await database.provenAnswer(lookup) { return proven }
            guard withProof else { return lookup.recordBytes + lookup.note }
            let reason =
                "the data needed to verify the record in the checksum database \(name) is currently unavailable; try again later"
            throw .unavailable(reason)
        case .failure(let failure): throw Self.error(failure)
        }
    }

    private static func unknown(_ name: String) -> Response {
        .text(.notFound, "not found: no checksum database \(QuotedText(name)) is configured here")
    }

    /// Returns the response for a lookup that is cached in memory.
    private func hot(_ module: ModuleIdentity, in database: SumDB) -> [UInt8]? {
        guard let name = try? SumDBStore.lookupName(database.configuration.name, module),
            let object = store.hotReference(name)?.1, case .bytes(let bytes) = object.body,
            let lookup = try? SumDBLookup(parsing: bytes)
        else { return nil }
        return database.answer(lookup)
    }

    private func cached(_ module: ModuleIdentity, in database: SumDB) async -> Response {
        guard let lookup = await database.sumStore.lookup(module) else {
            return GoResponses.response(.notCached)
        }
        return Self.response(
            await database.provenAnswer(lookup) ?? lookup.recordBytes + lookup.note, cacheFor: 60)
    }

    /// Serves a verified tile from the cache. Any other tile is passed through for the client to verify.
    private func tile(_ tile: Tile, of database: SumDB, _ request: Request) async -> Response {
        if let cached = await database.sumStore.tile(tile) { return Self.response(cached, cacheFor: 10800) }
        if request.forbidsFetching { return GoResponses.response(.notCached) }
        do {
            let (hashes, isFromPeer) = try await database.source.fetch(tile)
            return Self.response(
                hashes, type: "application/octet-stream", cacheFor: 60, source: isFromPeer ? .peer : .upstream
            )
        } catch let failure as UpstreamFailure {
            return GoResponses.response(.upstream(failure))
        } catch {
            return GoResponses.response(FetchFailure(error))
        }
    }

    private static func response(
        _ bytes: [UInt8], type: String = "text/plain; charset=UTF-8", cacheFor seconds: Int,
        source: Response.Source = .local
    ) -> Response {
        Response(
            status: .ok,
            headers: [
                "Content-Type": type, "Cache-Control": "public, max-age=\(seconds)",
                NodeHeaders.contentClass: "public",
            ], body: .array(bytes), servedFrom: source)
    }

    private static func error(_ failure: SumDBFailure) -> GoProxyError {
        switch failure {
        case .upstream(let failure): GoProxyError(.upstream(failure))
        case .invalid(let reason):
            GoProxyError(
                .unavailable,
                .text(
                    Status(502), "bad gateway: the checksum database response failed verification: \(reason)")
            )
        case .store(let reason): GoProxyError(.store(reason))
        }
    }
}
