import FeatureSettings
import Glibc
import GoModule
import Logging
import NIOCore
import PullThrough
import Support
import Synchronization
import Upstream

/// An upstream transport that serves the module proxy protocol from git repositories. As for any upstream,
/// the Go proxy handles freshness, policy, pins and peers.
package final class GitModules: UpstreamTransport {
    package struct Configuration: Sendable {
        package var sources: [GitSource]
        /// The directory for the clones.
        package var folder: String
        /// The maximum total size of the clones in bytes.
        package var capacity: Int64
        /// How long a request waits for a fetch. The fetch continues after the timeout.
        package var timeout: Duration
        /// Whether bandwidth is limited. If so, git is throttled and nothing is prefetched.
        package var isThrifty: Bool
        package var connection = GitConnection()

        package init(
            sources: [GitSource], folder: String, capacity: Int64, timeout: Duration, isThrifty: Bool = false
        ) {
            (self.sources, self.folder, self.capacity, self.timeout) = (sources, folder, capacity, timeout)
            self.isThrifty = isThrifty
        }
    }

    /// How long an unreachable server is not retried.
    private static let backOffFor = Duration.seconds(5)

    private let configuration: Configuration
    private let http: any UpstreamTransport
    private let program: GitProgram
    private let clones: GitClones
    private let discovery: GitDiscovery
    private let health: GitServers
    private let backingOff = UnreachableHosts()
    private let outcomes = Mutex<[String: String?]>([:])
    private let serverNames = Mutex(ExpiringCache<ModulePath, String>(limit: 1024))
    private let logger: Logger

    /// - Parameter http: the transport for all other upstreams and for `go-import` pages.
    package init(_ configuration: Configuration, http: any UpstreamTransport, logger: Logger) {
        (self.configuration, self.http, self.logger) = (configuration, http, logger)
        mkdir(configuration.folder, 0o700)
        var connection = configuration.connection
        connection.prepare(in: configuration.folder)
        health = GitServers(http: http, logger: logger)
        program = GitProgram(connection: connection)
        clones = GitClones(
            folder: configuration.folder, capacity: configuration.capacity, program: program, logger: logger)
        discovery = GitDiscovery(
            http: http, timeout: configuration.timeout, record: configuration.folder + "/repositories")
    }

    /// The servers that have been contacted, each with the reason if the last attempt failed.
    package var servers: [String: String?] { outcomes.withLock { $0 } }

    /// Returns the server of a module's repository, if it is known without a request.
    package func server(of module: ModulePath) -> String? {
        serverNames.withLock { $0.value(for: module, now: .now) }
    }

    private func note(_ failure: GitFailure?, of remote: GitRemote) {
        let reason: String? =
            switch failure {
            case .unreachable(let reason), .unable(let reason): reason
            case .slow: "it did not respond in time"
            default: nil
            }
        outcomes.withLock {
            if $0.count < 256 || $0[remote.server] != nil { $0[remote.server] = .some(reason) }
        }
    }

    /// Fetches the current tags of a module's repository, if it comes from one.
    package func refresh(_ module: ModulePath) async throws(GitFailure) {
        guard let source = configuration.sources.first(where: { $0.modules.matches(module) }) else { return }
        let clone = clones.clone(of: try await discovery.location(of: module, in: source).remote)
        _ = try await clone.refs(asOf: .now, pace: nil, within: configuration.timeout)
    }

    /// Stops all running git commands.
    package func close() async { await program.close() }

    package func isReceiving(from origin: UpstreamOrigin) -> Bool { http.isReceiving(from: origin) }

    package func directAddress(of origin: UpstreamOrigin) async -> NetworkAddress? {
        await http.directAddress(of: origin)
    }

    package func get(_ request: UpstreamRequest) async throws(UpstreamFailure) -> UpstreamResponse {
        guard request.url.origin.scheme == .git else { return try await http.get(request) }
        if request.isProbe { return UpstreamResponse(metadata: UpstreamMetadata(), body: MemoryBody([])) }
        let asked: GoRequest
        do throws(GoRequestError) { asked = try GoRequest(parsing: request.url.path) } catch {
            throw .unusable(upstream: request.url.origin.authority, reason: "\(error)")
        }
        guard let module = asked.module,
            let source = configuration.sources.first(where: { $0.modules.matches(module) })
        else {
            throw .unusable(
                upstream: request.url.origin.authority,
                reason: "no git repository is configured for this module")
        }
        do throws(GitFailure) {
            return try await answer(asked, module, source, request)
        } catch {
            // "Not found" would let the cached versions stand in for a repository to which the node has lost access.
            if request.needsCurrent, case .refused = error, await hasClone(of: module, in: source) {
                throw .refused(UpstreamErrorResponse(upstream: "git (\(module))", status: 401))
            }
            throw failure(error, of: module, source)
        }
    }

    private func hasClone(of module: ModulePath, in source: GitSource) async -> Bool {
        guard let location = try? await discovery.location(of: module, in: source) else { return false }
        return await clones.clone(of: location.remote).known() != nil
    }

    /// Maps a git failure to the failure reported to the client. It never counts against the upstream as a
    /// whole, which has many repositories and serves from clones while their servers are unreachable.
    private func failure(_ failure: GitFailure, of module: ModulePath, _ source: GitSource) -> UpstreamFailure
    {
        let name = "git (\(module))"
        switch failure {
        case .notFound(let reason), .refused(let reason):
            var refusal = UpstreamErrorResponse(
                upstream: name, status: 404, contentType: "text/plain; charset=utf-8",
                body: Array("not found: \(reason)\n".utf8))
            refusal.authenticated = source.isPrivate
            return .refused(refusal)
        case .unreachable(let reason): return .unreachable(upstream: name, reason: reason)
        case .slow: return .timeout(upstream: name, phase: .waiting, after: configuration.timeout)
        case .unable(let reason), .damaged(let reason): return .unable(upstream: name, reason: reason)
        }
    }

    // MARK: responses

    private func answer(
        _ asked: GoRequest, _ module: ModulePath, _ source: GitSource, _ request: UpstreamRequest
    ) async throws(GitFailure) -> UpstreamResponse {
        let location = try await discovery.location(of: module, in: source)
        let home = try RepositoryModule(module, in: location)
        let clone = clones.clone(of: location.remote)
        serverNames.withLock { $0.set(location.remote.server, for: module, until: .now + .seconds(86_400)) }
        do throws(GitFailure) {
            return try await answer(asked, home, clone, request)
        } catch {
            guard case .damaged(let reason) = error else { throw error }
            logger.warning("the clone of \(location.remote) is corrupt; cloning it again: \(reason)")
            clone.forget()
            return try await answer(asked, home, clone, request)
        }
    }

    private func answer(
        _ asked: GoRequest, _ home: RepositoryModule, _ clone: GitClone, _ request: UpstreamRequest
    ) async throws(GitFailure) -> UpstreamResponse {
        let pace = configuration.isThrifty ? request.bandwidth.map { GitThrottle($0) } : nil
        return try await clone.reading { () async throws(GitFailure) -> UpstreamResponse in
            let refs = try await self.refs(for: asked, home, clone, pace, request)
            let module = GitModule(
                module: home, clone: clone, refs: refs, pace: pace, timeout: configuration.timeout)
            defer { if !configuration.isThrifty { clone.complete(module.refs) } }
            switch asked {
            case .list:
                let versions = try await module.versions()
                return Self.answer(versions.flatMap { Array("\($0)\n".utf8) })
            case .latest: return Self.answer(GitOrigin.info(of: try await module.latest(), module))
            case .info(_, let query):
                let revision = try await module.revision(query.text)
                return Self.answer(GitOrigin.info(of: revision, module))
            case .mod(let path, let version):
                let revision = try await module.revision(version.text)
                return Self.answer(revision.goMod ?? Array("module \(path)\n".utf8))
            case .zip(let path, let version):
                let revision = try await module.revision(version.text)
                let zip = try await ModuleZipFile.make(
                    ModuleIdentity(path: path, version: version), of: revision, module,
                    in: configuration.folder)
                return zip.answer(to: request.span)
            case .sumDB: throw .notFound("git has no checksum database")
            }
        }
    }

    private static func answer(_ bytes: [UInt8]) -> UpstreamResponse {
        var metadata = UpstreamMetadata()
        (metadata.length, metadata.total) = (Int64(bytes.count), Int64(bytes.count))
        return UpstreamResponse(metadata: metadata, body: MemoryBody(bytes))
    }

    /// Returns the refs needed for a request: the last known refs if they contain the requested version,
    /// otherwise the server's current refs.
    /// The last known refs also stand in if the server does not answer, unless the request rules that out.
    private func refs(
        for asked: GoRequest, _ home: RepositoryModule, _ clone: GitClone, _ pace: GitThrottle?,
        _ request: UpstreamRequest
    ) async throws(GitFailure) -> GitRefs {
        let needsCurrent = request.needsCurrent
        let known = await clone.known()
        if let known, let version = asked.version, await has(version, known, home, clone) { return known }
        let host = clone.remote.host
        if let reason = backingOff.reason(host) {
            if let known, !needsCurrent { return known }
            throw .unreachable(reason)
        }
        do throws(GitFailure) {
            let timeout =
                known == nil ? configuration.timeout : min(configuration.timeout, NamePlan.waitLimit)
            let fetch: @Sendable () async throws(GitFailure) -> GitRefs = { () throws(GitFailure) in
                try await clone.refs(asOf: .now, pace: pace, within: timeout)
            }
            let refs = known == nil ? try await fetch() : try await health.unlessSilent(clone.remote, fetch)
            note(nil, of: clone.remote)
            backingOff.noteSuccess(of: host)
            if refs != known { await clones.trim(keeping: clone) }
            return refs
        } catch {
            note(error, of: clone.remote)
            switch error {
            case .slow where request.isRevalidation: throw error
            case .unreachable:
                backingOff.note(error, of: clone.remote, pause: Self.backOffFor)
                fallthrough
            case .slow, .unable:
                guard let known, !needsCurrent else { throw error }
                logger.notice("failed to update \(clone.remote); serving from the existing clone: \(error)")
                return known
            case .notFound, .refused, .damaged: throw error
            }
        }
    }

    /// Returns whether the clone has a version, so that the server need not be queried.
    private func has(
        _ version: ModuleVersion, _ refs: GitRefs, _ home: RepositoryModule, _ clone: GitClone
    ) async -> Bool {
        guard let pseudo = PseudoVersion(version) else {
            return refs.commits["refs/tags/\(home.tagPrefix)\(version.tagText)"] != nil
        }
        guard let digits = GitObjectID(pseudo.revision.utf8) else { return false }
        let module = GitModule(module: home, clone: clone, refs: refs, timeout: configuration.timeout)
        return (try? await module.commit(digits)) != nil
    }
}

extension GoRequest {
    /// The requested version, if it is immutable.
    fileprivate var version: ModuleVersion? {
        switch self {
        case .info(_, let query): query.version
        case .mod(_, let version), .zip(_, let version): version
        case .list, .latest, .sumDB: nil
        }
    }
}
