import ChunkStore
import HTTPFront
import Logging
import OCI
import OCIClient
import Problems
import PullThrough
import RegistryCore
import Routing
import Support
import Synchronization
import Upstream

/// Recognizes an incident in which Docker Hub refuses everybody, by asking it for an image that is always public. Any other
/// refusal is the registry's answer (docs/reference/registries.md, "Refusals").
final class DockerHubIncident: Sendable {
    private static let officialImage = (repository: "library/alpine", tag: "latest")
    /// How long a client waits for the check. Without its result, the refusal stands.
    private static let timeout = Duration.seconds(8)
    /// How long the problem is shown after the last refusal, unless the registry recovers.
    private static let problemLifetime = Duration.seconds(600)
    private static let problemSource = ProblemSource.node("anonymous refusals")

    private let source: any RegistrySource
    private let coordinator: FetchCoordinator
    private let isEnabled: Bool
    private let logger: Logger
    private let checks = SingleFlight<RegistryHost, Bool>()
    private let lastRefusal = Mutex<ContinuousClock.Instant?>(nil)

    private var clock: any MonotonicClock { coordinator.monotonicClock }

    init(source: any RegistrySource, coordinator: FetchCoordinator, isEnabled: Bool, logger: Logger) {
        self.source = source
        self.coordinator = coordinator
        self.isEnabled = isEnabled
        self.logger = logger
        logger.problems.watch(Self.problemSource) { [weak self] in self?.problems ?? [] }
    }

    private var problems: [Problem] {
        guard let last = lastRefusal.withLock({ $0 }), clock.now - last < Self.problemLifetime else {
            return []
        }
        return [Problem(.registryRefusesAnonymous, subject: RegistryHost.dockerHub.text)]
    }

    /// Records that a registry has served an anonymous request.
    func served(by registry: RegistryHost) {
        guard registry == .dockerHub, lastRefusal.withLock({ $0.take() }) != nil else { return }
        logger.problems.set(problems, for: Self.problemSource)
    }

    /// Returns whether the refusal of a repository is no reason to withhold its public content. Sends no request unless
    /// the zone has such content.
    /// - Parameter cached: the node's entry for the refused name.
    func excuses(_ repository: Repository, at upstream: RegistryUpstream, whileCached cached: Reference?)
        async
        -> Bool
    {
        guard mayAffect(upstream), await wasPublic(repository, cached), await affects(upstream) else {
            return false
        }
        lastRefusal.withLock { $0 = clock.now }
        logger.problems.set(problems, for: Self.problemSource)
        return true
    }

    /// Returns the error for a request. During an incident, it does not tell a child node that a refusal is the registry's
    /// answer, because the child may have public content that this node lacks.
    func review(_ error: RegistryError, for admitted: AdmittedRequest) async -> RegistryError {
        guard admitted.isFromNode, error.headers[NodeHeaders.cause] == NodeHeaders.refusedCause,
            mayAffect(admitted.upstream), await affects(admitted.upstream)
        else { return error }
        var error = error
        error.headers.remove(NodeHeaders.cause)
        return error
    }

    /// Returns whether Docker Hub refuses the official image too.
    private func affects(_ upstream: RegistryUpstream) async -> Bool {
        let isRefused = try? await checks.value(for: upstream.host, within: Self.timeout, clock: clock) {
            await self.check(upstream)
        }
        return isRefused ?? false
    }

    /// A parent decides for its children whether a refusal stands.
    private func mayAffect(_ upstream: RegistryUpstream) -> Bool {
        isEnabled && upstream.host == .dockerHub && upstream.parents.isEmpty
    }

    private func wasPublic(_ repository: Repository, _ cached: Reference?) async -> Bool {
        if let cached { return cached.access == .public && !cached.isImported }
        let own =
            (try? await CachedTagNames.public.entries(repository.description, in: coordinator.store)) ?? []
        guard own.isEmpty else { return own.contains { !$0.reference.isImported } }
        // A repository whose images are pulled by digest has no tags.
        let links = try? await coordinator.store.references(
            prefix: "\(Repository.prefix)\(repository)@", after: "", limit: 16)
        if links?.contains(where: { $0.access == .public && $0.origin != .imported }) == true { return true }
        return await !CachedTagNames.public.ofNeighbors(repository.description, coordinator.peers).isEmpty
    }

    /// Sends a HEAD request, which does not count against rate limits.
    private func check(_ upstream: RegistryUpstream) async -> Bool {
        guard let repository = try? Repository(.dockerHub, RepositoryName(Self.officialImage.repository)),
            let tag = try? Tag(Self.officialImage.tag)
        else { return false }
        do throws(UpstreamFailure) {
            _ = try await source.head(.tag(tag), of: repository, accept: [], as: .anonymous)
            served(by: .dockerHub)
            return false
        } catch {
            guard FetchFailure.upstream(error).needsAuthentication, case .refused(let refusal) = error else {
                return false
            }
            // A company's mirror may always refuse the images that it does not have.
            return !upstream.mirrors.contains { $0.origin.authority == refusal.upstream }
        }
    }
}
