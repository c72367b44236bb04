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
    var refusals: AnonymousRefusals { get }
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

    func requester() async -> UpstreamIdentity { await access.requester(for: admitted, probe: probe) }

    func requester(after failure: FetchFailure, to requester: UpstreamIdentity) -> UpstreamIdentity? {
        access.requester(after: failure, to: requester, for: admitted)
    }

    func verdict(of failure: FetchFailure) -> NamePlan.Verdict {
        guard failure.needsAuthentication else { return failure.isNotFound ? .missing : .none }
        return failure.isDenialOfParent ? .denied : .refused
    }

    /// A parent decides for its children whether a refusal stands.
    func refusesEverybody(whileCached cached: Reference?) async -> Bool {
        guard (connection?.upstream ?? admitted.upstream).parents.isEmpty else { return false }
        return await refusals.concernEverybody(admitted.repository, whileCached: cached)
    }

    /// Nil on a client node, whose `DirectRegistries` know whether the site and the registry respond.
    var connection: RegistryConnection? {
        guard (source as? RegistryClient)?.direct == nil else { return nil }
        return (source as? any RegistryConnections)?.connection(to: admitted.repository.registry)
    }
}
