import ChunkStore
import Logging
import PeerExchange
import Support
import Upstream

/// Finds what to serve when upstream gives no usable response.
extension NamePuller {
    /// Returns the first of `sources` that has an answer, or nil.
    /// - Parameter suspected: set to the peers whose statements were not trusted.
    func substitute(
        for resource: some NamedResource, _ cached: NamedContent?, from sources: [NamePlan.FallbackSource],
        _ outage: String, _ suspected: inout UntrustedHolders?
    ) async -> NamedResult? {
        var cached = cached
        for source in sources {
            switch source {
            case .imported:
                guard resource.isImportable else { continue }
                let resolution = await NameResolver(resource, in: coordinator)?.resolveImport(
                    keepsPrivate: cached == nil || sources.contains(.cached))
                if case .found(let content, let isStored) = resolution {
                    if isStored { resource.stored(content, as: nil) }
                    return stale(content, outage: outage)
                }
                if let own = await current(cached, of: resource), own.reference.isImported {
                    return stale(own, outage: outage)
                }
            case .statement, .publicStatement:
                guard let resolver = NameResolver(resource, in: coordinator) else { continue }
                switch await resolver.resolve(onlyPublic: source == .publicStatement) {
                case .found(let content, let isStored):
                    if isStored { resource.stored(content, as: nil) }
                    return stale(await resource.completed(content) ?? content, outage: outage)
                case .notFound(let refusal, _):
                    if let content = await resource.completed(nil) { return stale(content, outage: outage) }
                    return sources.contains(.refusal) ? notFound(refusal, resource, outage) : nil
                case .untrusted(let holders):
                    guard source == .statement else { continue }
                    if cached == nil, let content = await ActiveLeases.during({ await shared(resource) }) {
                        return stale(await resource.completed(content) ?? content, outage: outage)
                    }
                    suspected = holders
                case .unchanged: cached = await current(cached, of: resource)
                }
            case .cached:
                if let content = await resource.completed(cached) { return stale(content, outage: outage) }
            case .refusal:
                var refusal: UpstreamErrorResponse?
                if resource.keepsRefusals {
                    refusal = await refusals.last(of: resource.name, isPrivate: resource.isPrivate)
                }
                if refusal == nil { refusal = await resource.inferredNotFound() }
                if let refusal { return notFound(refusal, resource, outage) }
            }
        }
        return nil
    }

    /// Returns the node's content for a name after the peers were asked, during which another request or a copy
    /// may have replaced `cached`. Returns nil if the node's answer is "not found".
    private func current(_ cached: NamedContent?, of resource: some NamedResource) async -> NamedContent? {
        guard resource.isMutable, let own = try? await coordinator.ownAnswer(for: resource.name) else {
            return cached
        }
        if own.isNotFound { return nil }
        // The client is known to have access to the visibility of `cached`.
        guard own.reference.digest != cached?.reference.digest,
            let content = await coordinator.content(resource.name),
            content.reference.access == .public || cached?.reference.access == .private
        else { return cached }
        return content
    }

    private func notFound(_ refusal: UpstreamErrorResponse, _ resource: some NamedResource, _ outage: String)
        -> NamedResult
    {
        logger.notice("serving a cached not-found response for \(resource.name): \(outage)")
        return .failed(.upstream(.refused(refusal)), isKept: true)
    }

    func stale(_ content: NamedContent, outage: String?) -> NamedResult {
        .found(content, stale: staleness(of: content, outage: outage))
    }

    /// Counts and logs content that is served although upstream has not confirmed it.
    package func staleness(of content: NamedContent, outage: String?) -> Staleness {
        coordinator.metrics.stale.add()
        if let outage { logger.notice("serving stale \(content.reference.name): \(outage)") }
        return Staleness(age: coordinator.age(of: content.reference), outage: outage)
    }

    /// Returns the entries that several peers' lists have in common. The lists were fetched at different
    /// times, so no two need be equal. The result may change soon and is not cached.
    private func shared(_ resource: some NamedResource) async -> NamedContent? {
        guard let sharing = resource.sharing, let limit = resource.statedLimit, let peers = coordinator.peers
        else { return nil }
        var lists: [PeerFile] = []
        var oldest: Reference?
        for statement in await peers.statements(of: resource.name).prefix(8) {
            let said = statement.reference
            let ask = ContentRequest(.blob(said.digest), under: resource.link(to: said.digest))
            guard let signer = statement.signers.first,
                let file = await peers.whole(ask, limit: Int(limit), at: signer),
                Digest(said.digest.algorithm, of: file.bytes) == said.digest
            else { continue }
            lists.append(file)
            var next = oldest.map { $0.checked < said.checked ? $0 : said } ?? said
            if said.access == .private || oldest?.access == .private { next.access = .private }
            oldest = next
        }
        guard let first = lists.first, let oldest, let bytes = sharing(lists.map(\.bytes)) else { return nil }
        let file = PeerFile(bytes: bytes, metadata: first.metadata, peer: first.peer)
        guard var content = await resource.content(of: oldest, file) else { return nil }
        (content.reference.learned, content.reference.checked) = (oldest.learned, oldest.checked)
        return content
    }
}
