import FetchPlanning
import NIOCore
import OCI
import OCIClient
import PeerExchange
import PullThrough
import Support
import Upstream

/// The way to a node that sends deltas.
protocol DeltaChannel: Sendable {
    var name: String { get }
    var id: SourceID { get }
    /// Whether the sender is the upstream of the layer's registry, as opposed to a peer.
    var isUpstream: Bool { get }

    /// Passes the bytes of the reply to `receive` as they arrive.
    /// - Returns: whether the sender reported the layer as private.
    /// - Throws: `UpstreamFailure`, or the error of `receive`.
    @discardableResult
    func send(_ action: DeltaAction, _ request: DeltaRequest, receive: ([UInt8]) async throws -> Void)
        async throws -> Bool
}

extension DeltaChannel {
    var id: SourceID { .server(name) }

    /// Returns whether the layer may arrive sooner without its delta. If the probe fails, the request for the delta
    /// finds the cause, and tries the other channels.
    func needsPacing(_ request: DeltaRequest, over link: SenderLink, knownRate: Double?) async -> Bool {
        let needsPacing = try? await link.needsPacing(
            knownRate: knownRate,
            isNearby: { try await isNearby(request, clock: link.clock) },
            probe: {
                let probe = try await probe(request, over: link)
                if isUpstream { link.meter.noteRoundTrip(.seconds(probe.roundTrip), to: id) }
                return probe
            })
        return needsPacing == true
    }

    /// Measures the link with padding, because the sender may not have the layer yet.
    private func probe(_ request: DeltaRequest, over link: SenderLink) async throws
        -> (result: ProbeResult, roundTrip: Double)
    {
        let clock = link.clock
        let start = clock.now
        var parts: [(count: Int, time: Duration)] = []
        func record(_ bytes: [UInt8]) { parts.append((bytes.count, clock.now - start)) }
        func result(roundTrip: Duration) -> ProbeResult {
            ProbeResult(of: parts, isWhole: !isUpstream, roundTrip: roundTrip, slowRate: link.slowRate)
        }
        if link.isTunnel {
            // One tunneled reply would pause for a round trip after its first part, which refills a rate limiter.
            try await withThrowingTaskGroup(of: [UInt8].self) { group in
                // The sizes differ because a parent joins identical requests.
                for number in 0..<3 {
                    group.addTask { try await call(.padding(ProbeResult.size / 3 - number), request).bytes }
                }
                for try await bytes in group { record(bytes) }
            }
        } else {
            try await send(.padding(ProbeResult.size), request, receive: record)
        }
        let firstReply = parts.first?.time ?? .zero
        if result(roundTrip: .zero) == .fast { return (.fast, firstReply / .seconds(1)) }
        // The first reply may have waited for a connection.
        let asked = clock.now
        try await send(.padding(0), request) { _ in }
        let shortest = min(firstReply, clock.now - asked)
        return (result(roundTrip: shortest), shortest / .seconds(1))
    }

    /// Returns whether a round trip takes less than a millisecond. Several are timed, because either node may be busy.
    private func isNearby(_ request: DeltaRequest, clock: any MonotonicClock) async throws -> Bool {
        let deadline = clock.now + .milliseconds(25)
        for _ in 0..<8 where clock.now < deadline {
            let start = clock.now
            try await send(.padding(0), request) { _ in }
            if clock.now - start < .milliseconds(1) { return true }
        }
        return false
    }

    /// Returns a few bytes of the layer, or nil on any failure, because the transfer of the delta reports a broken link.
    func keepAlive(_ range: Range<Int64>, _ request: DeltaRequest, clock: any MonotonicClock) async
        -> [UInt8]?
    {
        let reply = OneShot<[UInt8]?>()
        let task = Task { reply.fulfil(try? await call(.layerBytes(range), request).bytes) }
        defer { task.cancel() }
        let bytes = (try? await reply.value(until: clock.now + .seconds(2), clock: clock)) ?? nil
        return bytes?.count == range.count ? bytes : nil
    }

    /// Returns whether the sender serves the layer itself, which tells a faulty delta from an outage.
    func servesLayer(_ request: DeltaRequest) async -> Bool {
        (try? await call(.layerBytes(0..<1), request)) != nil
    }

    /// Returns a short reply.
    func call(_ action: DeltaAction, _ request: DeltaRequest) async throws -> (
        bytes: [UInt8], isPrivate: Bool
    ) {
        var bytes: [UInt8] = []
        let isPrivate = try await send(action, request) { bytes += $0 }
        return (bytes, isPrivate)
    }
}

/// A layer or a module zip at a node that serves deltas over HTTP.
protocol HTTPDeltaSource: BodySource {
    /// False until a response has shown that the server is a node.
    var isNode: Bool { get }

    func get(_ action: DeltaAction, _ request: DeltaRequest, from offset: Int64, limit: Int64)
        async throws(UpstreamFailure) -> UpstreamResponse
}

extension RegistryBlobSource: HTTPDeltaSource {
    func get(_ action: DeltaAction, _ request: DeltaRequest, from offset: Int64, limit: Int64)
        async throws(UpstreamFailure) -> UpstreamResponse
    {
        let query = DeltaRoute.query(request, action) { $0.repository.map { path(of: $0.name) } ?? "" }
        return try await get(
            "\(DeltaRoute.segment)/\(request.target.digest)", query: query, from: offset, limit: limit,
            longPoll: request.poll.longPollTimeout)
    }
}

/// Reaches a parent, or an upstream registry that is a node.
struct RegistryDeltaChannel: DeltaChannel {
    let source: any HTTPDeltaSource

    var name: String { source.name }
    var isUpstream: Bool { true }

    @discardableResult
    func send(_ action: DeltaAction, _ request: DeltaRequest, receive: ([UInt8]) async throws -> Void)
        async throws -> Bool
    {
        let response: UpstreamResponse
        var (start, limit) = (Int64(0), Int64(DeltaAction.paddingLimit))
        switch action {
        case .layerBytes(let range):
            (start, limit) = (range.lowerBound, Int64(range.count))
            response = try await source.open(from: start, to: range.upperBound, validator: nil)
        case .bytes(let range):
            (start, limit) = (range.lowerBound, Int64(range.count))
            response = try await source.get(action, request, from: start, limit: range.upperBound)
        case .status, .padding, .summary, .chunks:
            response = try await source.get(action, request, from: 0, limit: limit)
        }
        defer { response.body.cancel() }
        guard response.metadata.offset == start else {
            throw UpstreamFailure.unusable(upstream: name, reason: "it ignored the Range header")
        }
        while let part = try await response.body.next() {
            limit -= Int64(part.readableBytes)
            guard limit >= 0 else {
                throw UpstreamFailure.unusable(upstream: name, reason: "the response is too long")
            }
            try await receive(Array(part.readableBytesView))
        }
        return response.metadata.authenticated
    }
}

/// Reaches a cluster member.
struct PeerDeltaChannel: DeltaChannel {
    private static let partSize: Int64 = 64 << 10
    private static let partsInFlight = 64

    let peers: any PeerClient
    let peer: PeerName
    let clock: any MonotonicClock

    var name: String { peer.description }
    var id: SourceID { peer.source }
    var isUpstream: Bool { false }

    @discardableResult
    func send(_ action: DeltaAction, _ request: DeltaRequest, receive: ([UInt8]) async throws -> Void)
        async throws -> Bool
    {
        let (range, read): (Range<Int64>, @Sendable (Range<Int64>) -> DeltaAction)
        switch action {
        case .bytes(let all): (range, read) = (all, { .bytes($0) })
        case .layerBytes(let all): (range, read) = (all, { .layerBytes($0) })
        case .chunks(let query, let all) where all.lowerBound > 0:
            (range, read) = (all, { .chunks(query, $0) })
        case .chunks(let query, let all):
            // The first part tells the size of the reply.
            try await receive(
                try await reply(to: .chunks(query, all.clamped(to: 0..<Self.partSize)), request))
            return false
        default:
            try await receive(try await reply(to: action, request))
            return false
        }
        var starts = stride(from: range.lowerBound, to: range.upperBound, by: Int(Self.partSize))
            .makeIterator()
        var (parts, window) = ([(count: Int, reply: Task<[UInt8], any Error>)](), 2)
        let begin = clock.now
        var received = 0
        defer { for part in parts { part.reply.cancel() } }
        while true {
            while parts.count < window, let start = starts.next() {
                let part = start..<min(range.upperBound, start + Self.partSize)
                parts.append((part.count, Task { try await reply(to: read(part), request) }))
            }
            guard let (count, reply) = parts.first else { return false }
            let start = clock.now
            let bytes = try await reply.value
            guard bytes.count == count else {
                throw UpstreamFailure.unusable(upstream: name, reason: "it sent a wrong range")
            }
            parts.removeFirst()
            received += 1
            // On a very slow link, more requests would only delay other traffic.
            let perSecond = Double(received) / clock.seconds(since: begin)
            let limit = max(8, Int(min(Double(Self.partsInFlight), perSecond / 2)))
            window = clock.now - start < .seconds(1) ? min(limit, window + 1) : 2
            try Task.checkCancellation()
            try await receive(bytes)
        }
    }

    private func reply(to action: DeltaAction, _ request: DeltaRequest) async throws(UpstreamFailure)
        -> [UInt8]
    {
        let reply: PeerReply
        do {
            reply = try await peers.callDelta(
                PeerDeltaMessage.delta(request, action).encoded, at: peer, silence: .seconds(6))
        } catch {
            throw .unreachable(upstream: name, reason: "\(error)")
        }
        switch reply {
        case .ok(let bytes): return bytes
        case .unsupported, .denied: throw .unusable(upstream: name, reason: "\(reply)")
        case .notCached, .busy, .failed: throw .unable(upstream: name, reason: "\(reply)")
        }
    }
}
