import HTTPFront
import Upstream

extension Request {
    /// Whether the request is a `CurrentLookup`.
    package var needsCurrent: Bool { headers[NodeHeaders.current] != nil }
}

extension FetchFailure {
    /// See `UpstreamFailure.explainedRefusal`.
    package var explainedRefusal: String? {
        guard case .upstream(let failure) = self else { return nil }
        return failure.explainedRefusal
    }
}

extension NamePuller {
    /// Precedes upstream's refusal in the warning of an import that stands in for the name.
    package static let importNotice = "using an import, because "

    /// Returns upstream's present answer for a mutable name, or its failure. Only content that upstream says it does not
    /// have comes from the node or its peers. It is stale if upstream may just be hiding its own.
    package func currentAnswer(_ resource: some NamedResource, cached: NamedContent?) async -> NamedResult {
        let reply = await askPatiently(resource, urgency: .current)
        let failure: FetchFailure
        switch reply.result {
        case .success(let content): return .found(content, stale: nil)
        case .failure(let reason): failure = reason
        }
        let verdict = resource.verdict(of: failure)
        var suspected: UntrustedHolders?
        let sources = plan(resource, cached).importSources(after: verdict, asNode: reply.requester == .node)
        if case .found(let content, let stale)? = await substitute(
            for: resource, cached, from: sources, "\(Self.importNotice)\(failure)", &suspected)
        {
            return .found(content, stale: verdict == .missing ? nil : stale)
        }
        guard verdict == .missing else { return .failed(failure) }
        if let cached { _ = await resource.gone(cached, for: reply.requester) }
        guard let retained = await resource.retained() else { return .failed(failure) }
        return .found(retained, stale: nil)
    }
}
