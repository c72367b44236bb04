import ChunkStore
import GoModule
import PeerExchange
import PullThrough
import Support
import Upstream

/// Fetches module zips through `FetchCoordinator`, once for all clients, and verifies them while they
/// download.
struct ModuleZips: Sendable {
    let sources: ModuleSources
    let misses: ScopedNegativeCache
    /// A zip up to this size, in bytes, is fetched in full on a range request.
    let fillLimit: Int64

    private var coordinator: FetchCoordinator { sources.coordinator }
    /// The upstream's last "not found" responses, used while it is unreachable.
    private var refusals: PersistentNegativeCache {
        PersistentNegativeCache(coordinator: coordinator, logger: sources.logger)
    }

    /// Opens an uncached zip, starting at `firstByte`.
    func open(_ resource: GoResource, firstByte: Int64) async -> Result<FetchCoordinator.Opened, FetchFailure>
    {
        do throws(FetchFailure) {
            try misses.check(resource.name, as: .node)
            guard var request = request(resource) else { throw .notCached }
            let ask = await sources.peerRequest(for: resource)
            request.peers = ask.map {
                PeerFetchRequest(ask: $0, admitsPrivate: true, loginOrigins: sources.upstreams.loginOrigins)
            }
            let opened = await coordinator.open(request, firstByte: firstByte)
            guard case .failure(let failure) = opened else { return opened }
            await note(failure, of: resource)
            guard ModuleSources.verdict(of: failure) == .none else { return opened }
            var suspected: UntrustedHolders?
            if ask?.supplier != .anyMember, let peers = coordinator.peers {
                switch await peers.resolveName(request.name, clock: coordinator.clock) {
                case .believed(let statement):
                    return await coordinator.open(stated(request, resource, statement))
                case .suspected(let holders): suspected = holders
                case .nothing: break
                }
            }
            // Repeating the "not found" lets clients fall back to their next source, such as version control.
            if let refusal = await refusals.last(of: resource.name) { throw .upstream(.refused(refusal)) }
            if let suspected, case .upstream(let reason) = failure {
                sources.logger.warning("cannot get \(resource.name) without the upstream: \(suspected)")
                throw .unvouched(reason, holders: suspected)
            }
            return opened
        } catch {
            return .failure(error)
        }
    }

    /// Refetches a zip from the upstream in the background if only other nodes vouch for it.
    func renew(_ resource: GoResource) {
        guard !misses.contains(resource.name), var request = request(resource) else { return }
        request.isRefresh = true
        RequestChain.detached { [request] in
            if case .failure(let failure) = await coordinator.open(request) {
                await note(failure, of: resource)
            }
        }
    }

    private func note(_ failure: FetchFailure, of resource: GoResource) async {
        guard case .upstream(.refused(let refusal)) = failure, refusal.isNotFound else { return }
        misses.remember(refusal, of: resource.name, as: .node)
        await refusals.keep(
            refusal, of: resource.name, isPrivate: sources.check.isPrivate(resource.module))
    }

    private func request(_ resource: GoResource) -> FetchRequest? {
        guard let module = resource.identity else { return nil }
        let (check, pool, unverified) = (sources.check, sources.pool, sources.unverified)
        let asked = sources.upstreams.asked(for: resource.module)
        return FetchRequest(
            name: resource.name, limit: resource.limit, fillLimit: fillLimit,
            contentType: resource.contentType,
            access: check.isPrivate(resource.module) ? .private : nil,
            sources: asked.list.fallbacks.map { entry in
                Fallback(
                    UpstreamSource(
                        upstream: entry.member, resource: resource.path, limit: resource.limit, pool: pool,
                        keptFrom: asked.keptFrom, responseTimeout: sources.responseTimeout,
                        isLast: !entry.onAnyFailure || entry.member == asked.list.upstreams.last),
                    onAnyFailure: entry.onAnyFailure)
            },
            verifier: { ModuleZipVerifier(check, resource, module) },
            stored: { reference in
                if reference.verified == .unverified { unverified.add(reference.name) }
            })
    }

    /// Builds the request for a zip that this node cannot verify while the upstream is unreachable. It
    /// fetches exactly the digest in the peers' statement and caches it as unverified. Like the version's
    /// other files, the zip gets the visibility that the peers report.
    private func stated(
        _ request: FetchRequest, _ resource: GoResource, _ statement: PeerStatement
    ) -> FetchRequest {
        let digest = statement.reference.digest
        let isPrivate =
            sources.check.isPrivate(resource.module)
            || sources.isPrivate(statement.reference.access, from: statement.reference.origin)
        sources.logger.notice(
            "upstream is unreachable; resolved \(request.name) to \(digest) as reported by \(statement.origin)"
        )
        var stated = FetchRequest(
            name: request.name, expected: digest, limit: request.limit, size: statement.reference.size,
            contentType: request.contentType, access: isPrivate ? .private : nil,
            peers: PeerFetchRequest(
                ask: ContentRequest(.blob(digest), under: request.name), admitsPrivate: true,
                loginOrigins: sources.upstreams.loginOrigins),
            key: DownloadKey(.statement(request.name)), sources: [], verifier: { StatedProof() },
            stored: request.stored)
        stated.isStated = true
        return stated
    }
}

/// The verifier for content whose digest comes from peers' statements. Matching that digest leaves the
/// content unverified.
private final class StatedProof: BodyVerifier {
    func observe(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws {}
    func conclude(size: Int64, source: Origin, file: FileSlice?) async throws -> VerificationResult {
        VerificationResult(.unverified)
    }
}
