import Bandwidth
import PeerExchange
import Support
import Upstream

/// A transport that reaches parents in this node's cluster over the peer streams, so it needs no extra port
/// and no credentials. All other upstreams are reached over HTTP.
package final class TunnelTransport: UpstreamTransport {
    private let http: any UpstreamTransport
    private let network: PeerNetwork?
    private let timeout: Duration
    private let ahead: PrefetchWindow
    private let onUntrusted: @Sendable (UpstreamOrigin) -> Void

    /// - Parameters:
    ///   - network: nil if this node is not in a cluster.
    ///   - timeout: how long a parent may take to respond, including its own fetch.
    ///   - bandwidth: the limiter of the link to the parents.
    ///   - onUntrusted: called when a server's certificate fails verification.
    package init(
        _ http: any UpstreamTransport, network: PeerNetwork?, timeout: Duration, bandwidth: BandwidthLimiter,
        onUntrusted: @escaping @Sendable (UpstreamOrigin) -> Void = { _ in }
    ) {
        self.http = http
        self.network = network
        self.timeout = timeout
        self.onUntrusted = onUntrusted
        ahead = PrefetchWindow(bandwidth: bandwidth, clock: network?.clock ?? ContinuousClock())
    }

    package func isReceiving(from origin: UpstreamOrigin) -> Bool { http.isReceiving(from: origin) }

    package func directAddress(of origin: UpstreamOrigin) async -> NetworkAddress? {
        await http.directAddress(of: origin)
    }

    package func get(_ request: UpstreamRequest) async throws(UpstreamFailure) -> UpstreamResponse {
        guard request.url.origin == .cluster else {
            do throws(UpstreamFailure) { return try await http.get(request) } catch {
                if case .unreachable(_, let reason) = error, reason.contains(TLSFailure.untrusted) {
                    onUntrusted(request.url.origin)
                }
                throw error
            }
        }
        guard request.method == .head else { return try await getFromMember(request) }
        // As in `UpstreamPool`, the check of a tag must not make prefetches yield.
        return try await Flow.$current.withValue(Flow(.brief)) {
            () -> Result<UpstreamResponse, UpstreamFailure> in
            do throws(UpstreamFailure) { return .success(try await getFromMember(request)) } catch {
                return .failure(error)
            }
        }.get()
    }

    private func getFromMember(_ request: UpstreamRequest) async throws(UpstreamFailure) -> UpstreamResponse {
        let name = request.url.origin.authority
        var start = request.span?.start ?? 0
        let beginning = request.ifRange.flatMap { BodyPrefix(tag: $0)?.tag }
        var reply = try await part(
            of: request, from: start, Self.firstPart(of: request.span), having: beginning)
        // The resource has changed, so request all of it.
        if start > 0, let validator = request.ifRange, reply.value("etag") != validator {
            start = 0
            reply = try await part(of: request, from: 0)
        }
        let fields = reply.fields.map { ($0.name, $0.value) }
        guard reply.status == 200 else {
            throw .refused(
                try UpstreamErrorResponse(
                    fields: fields, upstream: name, status: Int(reply.status), body: reply.body))
        }
        var metadata = try UpstreamMetadata(fields: fields, upstream: name)
        if let total = reply.total, request.method != .head, total > request.limit {
            throw .tooLong(upstream: name, limit: request.limit)
        }
        let end = start == (request.span?.start ?? 0) ? request.span?.end : nil
        (metadata.offset, metadata.total) = (start, reply.total)
        let last = [end, reply.total].compactMap(\.self).min()
        metadata.length = last.map { max(0, $0 - start) }
        let bodyEnd = request.method == .head ? start : last
        let body = TunneledBody(reply, from: start, to: bodyEnd, limit: request.limit, of: name, ahead) {
            offset, count throws(UpstreamFailure) in
            try await self.part(of: request, from: offset, count)
        }
        return UpstreamResponse(metadata: metadata, body: body)
    }

    /// Returns the size of the first part, which never exceeds the requested range.
    package static func firstPart(of span: UpstreamRequest.Span?) -> Int64 {
        let most = TunneledBody.firstPart
        return span.flatMap { span in span.end.map { min(most, max(1, $0 - span.start)) } } ?? most
    }

    private func part(
        of request: UpstreamRequest, from offset: Int64, _ count: Int64 = TunneledBody.firstPart,
        having beginning: String? = nil
    ) async throws(UpstreamFailure) -> TunneledResponse {
        let name = request.url.origin.authority
        guard let network else { throw .unreachable(upstream: name, reason: "this node is not in a cluster") }
        var fields: [TunneledRequest.Field] = []
        if !request.accept.isEmpty { fields.append(.init("Accept", request.accept.joined(separator: ", "))) }
        if request.needsCurrent { fields += CurrentLookup.headers.map { TunneledRequest.Field($0.0, $0.1) } }
        if let via = request.via { fields.append(.init("Via", via)) }
        if let beginning { fields.append(.init("If-Range", beginning)) }
        if offset > 0, request.span?.end == nil { fields.append(.init("Range", "bytes=\(offset)-")) }
        let target = request.url.path + (request.url.query.map { "?\($0)" } ?? "")
        let asked = TunneledRequest(
            target, isHead: request.method == .head, offset: offset, count: count, fields: fields)
        let start = network.clock.now
        let timeout = max(self.timeout, request.longPoll ?? .zero)
        do throws(PeerFailure) { return try await network.tunnel(asked, timeout: timeout).reply } catch {
            switch error {
            case .unknown:
                throw .unreachable(
                    upstream: name, reason: "no cluster member with cluster.parent set is available")
            case .timedOut:
                let seconds = (network.clock.now - start).components.seconds
                throw .timeout(upstream: name, phase: .waiting, after: .seconds(seconds))
            default: throw .unreachable(upstream: name, reason: "\(error)")
            }
        }
    }
}
