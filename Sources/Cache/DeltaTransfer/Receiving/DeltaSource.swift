import NIOCore
import PullThrough
import Support
import Synchronization
import Upstream

/// A source of a layer, which may also send deltas.
struct LayerSource: Sendable {
    let plain: any BodySource
    let sender: (any HTTPDeltaSource)?

    /// Empty unless the source is known to be a node.
    var channels: [any DeltaChannel] {
        guard let sender, sender.isNode else { return [] }
        return [RegistryDeltaChannel(source: sender)]
    }
}

/// A source of a layer that uses a delta where it can.
struct DeltaSource: BodySource {
    let fetch: LayerFetch
    let source: LayerSource

    private var plain: any BodySource { source.plain }
    var name: String { plain.name }

    func open(from offset: Int64, to end: Int64?, validator: String?) async throws(UpstreamFailure)
        -> UpstreamResponse
    {
        guard end == nil else { return try await plain.open(from: offset, to: end, validator: validator) }
        return try await fetch.open(source, from: offset)
    }

    func open(gap: Range<Int64>) async throws(UpstreamFailure) -> UpstreamResponse {
        try await fetch.open(source, from: gap.lowerBound, plainEnd: gap.upperBound)
    }

    func sentBadData() { plain.sentBadData() }
}

/// The bytes of a layer from its delta, continued by the layer itself if the delta fails or is too slow.
final class RebuiltBody: UpstreamBody {
    private let fetch: LayerFetch
    private let plain: any BodySource
    private let isPrivate: Bool
    private let state: Mutex<(range: Range<Int64>, paced: PacedReader?, rest: (any UpstreamBody)?)>

    init(
        _ fetch: LayerFetch, _ plain: any BodySource, _ range: Range<Int64>, isPrivate: Bool,
        paced: PacedReader? = nil
    ) {
        self.fetch = fetch
        self.plain = plain
        self.isPrivate = isPrivate
        state = Mutex((range, paced, nil))
    }

    func next() async throws(UpstreamFailure) -> ByteBuffer? {
        let (range, paced, rest) = state.withLock { $0 }
        if let rest { return try await rest.next() }
        guard !range.isEmpty else { return nil }
        if let bytes = try await bytes(range, paced) {
            state.withLock { $0.range = range.dropFirst(bytes.readableBytes) }
            return bytes
        }
        let body = try await plain.resume(range, isPrivate: isPrivate)
        state.withLock { $0.rest = body }
        return try await body.next()
    }

    private func bytes(_ range: Range<Int64>, _ paced: PacedReader?) async throws(UpstreamFailure)
        -> ByteBuffer?
    {
        let offset = range.lowerBound
        guard let paced else { return try await fetch.bytes(from: offset) }
        do {
            if let bytes = try await paced.bytes(from: offset) { return bytes }
            return try await paced.plainBytes(from: offset)
        } catch {
            throw error as? UpstreamFailure
                ?? .cutShort(upstream: plain.name, received: offset, expected: range.upperBound)
        }
    }

    func cancel() {
        state.withLock { state in
            state.paced = nil
            return state.rest
        }?.cancel()
    }
}

extension BodySource {
    /// Opens the rest of a layer, to continue bytes with the given visibility.
    func resume(_ rest: Range<Int64>, isPrivate: Bool) async throws(UpstreamFailure) -> any UpstreamBody {
        let response = try await open(from: rest.lowerBound, to: nil, validator: nil)
        guard response.metadata.offset == rest.lowerBound, response.metadata.authenticated == isPrivate else {
            // The download opens the source again, and then handles such a response.
            response.body.cancel()
            throw .cutShort(upstream: name, received: rest.lowerBound, expected: rest.upperBound)
        }
        return response.body
    }
}
