import PullThrough
import Upstream

/// A placeholder source for content that only peers have. It always fails.
struct PeerOnlySource: BodySource {
    let name: String

    func open(
        from offset: Int64, to end: Int64?, validator: String?
    ) async throws(UpstreamFailure) -> UpstreamResponse {
        throw .unusable(upstream: name, reason: "no peer currently serves this content")
    }
}
