import ChunkStore
import GoProxyCore
import OCIClient
import PullThrough
import RegistryCore
import Support
import Upstream

/// A client's request for a small named resource of a repository.
protocol RegistryResource: NamedResource {
    var admitted: AdmittedRequest { get }
    var access: RepositoryAccess { get }
    var source: any RegistrySource { get }
    var incident: DockerHubIncident { get }
    /// Checks whether the upstream serves the resource to a given identity.
    var probe: RepositoryAccess.Probe { get }
}

extension RegistryResource {
    /// Returns the cached resource if this client may read it.
    func cached(in coordinator: FetchCoordinator) async -> NamedContent? {
        guard let cached = await coordinator.content(name),
            await access.mayHave(cached.reference, admitted, probe: probe)
        else { return nil }
        return cached
    }

    /// Looks the resource up as recently as the request demands.
    func answer(from names: NamePuller, cached: NamedContent?) async -> NamedResult {
        if admitted.needsCurrent { return await names.currentAnswer(self, cached: cached) }
        return await names.answer(self, cached: cached, isRefresh: admitted.request.wantsRenewal)
    }

    var upstream: String { admitted.repository.registry.text }
    var isUnreachable: Bool { !source.isAsked(admitted.repository.registry) }

    private var client: RegistryClient? { source as? RegistryClient }
    var isSilent: Bool { isMutable && client?.isSilent(admitted.repository.registry) == true }
    var lastRecovery: ContinuousClock.Instant? { client?.lastRecovery(of: admitted.repository) }

    /// Content that is requested by its digest has no substitute, so its client waits until it is cancelled.
    func waitForSilence(since start: ContinuousClock.Instant) async throws {
        guard isMutable, let client else { return try await OneShot<Void>().value() }
        try await client.waitForSilence(of: admitted.repository, since: start)
    }

    func requester() async -> UpstreamIdentity { await access.requester(for: admitted, probe: probe) }

    func requester(after failure: FetchFailure, to requester: UpstreamIdentity) -> UpstreamIdentity? {
        access.requester(after: failure, to: requester, for: admitted)
    }

    var audience: NamePlan.Audience { admitted.audience }
    var clientMayLogIn: Bool { admitted.mayLogIn }

    func verdict(of failure: FetchFailure) -> NamePlan.Verdict { verdict(ofResponse: failure) }

    /// Returns what a failure implies by itself.
    func verdict(ofResponse failure: FetchFailure) -> NamePlan.Verdict {
        guard case .upstream(.refused(let response)) = failure else { return .none }
        if response.isDenialBySite { return .deniedBySite }
        guard failure.needsAuthentication else { return failure.isNotFound ? .missing : .none }
        if failure.isDenialOfParent { return .denied }
        return response.isRefusalOfAnonymous ? .refused : .rejected
    }

    func refusesEverybody(whileCached cached: Reference?) async -> Bool {
        await incident.excuses(
            admitted.repository, at: connection?.upstream ?? admitted.upstream, whileCached: cached)
    }

    /// Nil on a client node, whose `DirectRegistries` know whether the site and the registry respond.
    var connection: RegistryConnection? {
        guard (source as? RegistryClient)?.direct == nil else { return nil }
        return (source as? any RegistryConnections)?.connection(to: admitted.repository.registry)
    }
}
