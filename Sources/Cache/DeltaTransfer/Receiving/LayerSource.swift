import PullThrough
import Upstream

/// A source of a layer, which may also send deltas.
struct LayerSource: Sendable {
    let plain: any BodySource

    init(_ plain: any BodySource) { self.plain = plain }

    /// Empty unless the source is known to be a node.
    var channels: [any DeltaChannel] {
        guard let sender = plain as? any HTTPDeltaSource, sender.isNode else { return [] }
        return [RegistryDeltaChannel(source: sender)]
    }
}

/// A source whose responses measure the link.
struct MeasuredSource: BodySource {
    let plain: any BodySource
    let link: SenderLink

    var name: String { plain.name }

    func open(from offset: Int64, to end: Int64?, validator: String?) async throws(UpstreamFailure)
        -> UpstreamResponse
    {
        let response = try await plain.open(from: offset, to: end, validator: validator)
        return UpstreamResponse(metadata: response.metadata, body: MeasuredBody(response.body, over: link))
    }
}
