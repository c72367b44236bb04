import PullThrough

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
