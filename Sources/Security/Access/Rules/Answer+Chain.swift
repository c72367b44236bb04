import HTTPFront
import Support
import Upstream

extension Answer {
    /// Runs a deferred answer as part of the chain of nodes that forwarded the request, because it may query
    /// this node's parent. Immediate answers are returned unchanged.
    /// - Parameters:
    ///   - localHop: this node, or nil if it does not take part in chains.
    ///   - refusal: builds the response from the reason if the chain loops.
    package func asked(
        by request: Request, at localHop: RequestChain.Hop?, or refusal: (String) -> Response
    ) -> Answer {
        guard case .later(let make) = self, let localHop, let via = request.headers["Via"] else {
            return self
        }
        let chain = RequestChain(via: via)
        if chain.hops.isEmpty { return self }
        if let rejectionReason = chain.rejectionReason(at: localHop) { return .now(refusal(rejectionReason)) }
        return .later { await RequestChain.$current.withValue(chain) { await make() } }
    }
}
