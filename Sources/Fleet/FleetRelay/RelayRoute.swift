import FleetModel
import NodeTrust
import Support
import Upstream

/// The HTTP request that carries a `SealedRequest` from one node to the next.
package enum RelayRoute {
    package static let path = SiteProfile.relayPath
    /// The query field with the seconds for which the response to a long poll may be silent.
    package static let waitField = "wait"

    private static let responseLimit: Int64 = 64 << 20

    package static func request(_ sealed: [UInt8], to node: Upstream, longPoll: Duration?) -> UpstreamRequest
    {
        let location = node.base.appending(path)
        let query = longPoll.map { "\(waitField)=\($0.components.seconds + 1)" }
        var request = UpstreamRequest(
            UpstreamURL(origin: location.origin, path: location.path, query: query), limit: responseLimit)
        request.method = .change(UpstreamWriteRequest(.post, body: .bytes(sealed)))
        request.longPoll = longPoll
        return request
    }

    /// Whether a node's own response means that repeating the request will not help. Release 0.5.0 takes the path for
    /// a module's.
    package static func isUnsupported(_ refusal: UpstreamErrorResponse) -> Bool {
        refusal.status < 500 && refusal.status != 408 && refusal.status != 429
    }

    /// Returns the first line of a node's own response.
    package static func reason(of refusal: UpstreamErrorResponse) -> String {
        let line = refusal.body.prefix(300).prefix { $0 != UInt8(ascii: "\n") }
        return String(decoding: line, as: UTF8.self).printableASCII
    }
}
