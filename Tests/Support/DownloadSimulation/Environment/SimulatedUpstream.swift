import NIOCore
import PullThrough
import Synchronization
import Upstream

/// The upstream of one body, as one node reaches it.
struct SimulatedUpstream: BodySource {
    let name: String
    let world: World
    let node: Int
    let body: Int

    fileprivate var isReachable: Bool { !world.isDead(node) && world.fault(.outage) == nil }

    func open(from offset: Int64, to end: Int64?, validator: String?) async throws(UpstreamFailure)
        -> UpstreamResponse
    {
        world.journal.trace(node, "\(name): GET body/\(body) \(offset)..<\(end.map { "\($0)" } ?? "")")
        try await wait(until: world.time.seconds + 2 * world.scenario.site(of: node).delay)
        guard isReachable else { throw .unreachable(upstream: name, reason: "connection refused") }
        guard world.fault(.serverErrors) == nil else {
            throw .refused(UpstreamErrorResponse(upstream: name, status: 503))
        }
        let server = world.scenario.server
        let versions = world.scenario.bodies[body].versions
        let number = world.fault(.change) == nil ? 0 : versions.count - 1
        let version = versions[number]
        var metadata = UpstreamMetadata()
        metadata.validator = server.hasValidators ? "\"version \(number)\"" : nil
        let isCurrent = validator == nil || validator == metadata.validator
        let isPartial = server.acceptsRanges && isCurrent && (offset > 0 || end != nil)
        guard !isPartial || offset < version.size else {
            throw .refused(UpstreamErrorResponse(upstream: name, status: 416))
        }
        let range = isPartial ? offset..<min(end ?? .max, version.size) : 0..<version.size
        metadata.offset = range.lowerBound
        if isPartial || server.announcesSize {
            metadata.length = Int64(range.count)
            metadata.total = version.size
        }
        return UpstreamResponse(metadata: metadata, body: ResponseBody(self, version, range))
    }

    /// Waits until a time, and for the end of any stall.
    fileprivate func wait(until time: Double) async throws(UpstreamFailure) {
        do {
            try await world.clocks[node].sleep(untilSecond: time)
            while let stall = world.fault(.stall) {
                try await world.clocks[node].sleep(untilSecond: stall.period.upperBound + 0.001)
            }
        } catch {
            throw .cancelled
        }
    }
}

private final class ResponseBody: UpstreamBody {
    private let source: SimulatedUpstream
    private let version: Body.Version
    private let range: Range<Int64>
    /// The offset of the next byte, or nil once the response is closed.
    private let position: Mutex<Int64?>

    init(_ source: SimulatedUpstream, _ version: Body.Version, _ range: Range<Int64>) {
        self.source = source
        self.version = version
        self.range = range
        position = Mutex(range.lowerBound)
        source.world.journal.facts.withLock { $0.openResponses += 1 }
    }

    deinit { cancel() }

    func next() async throws(UpstreamFailure) -> ByteBuffer? {
        let world = source.world
        guard let start = position.withLock({ $0 }) else { throw .cancelled }
        guard start < range.upperBound else { return nil }
        let cut = world.fault(.cuts).map { range.lowerBound + Int64($0.amount) } ?? .max
        let link = world.wanLink(of: source.node)
        let end = min(range.upperBound, cut, start + Int64(link.segmentSize))
        let count = Int(end - start)
        try await source.wait(until: link.send(count, at: world.time.seconds))
        guard position.withLock({ $0 }) != nil else { throw .cancelled }
        guard source.isReachable, count > 0 else {
            throw .cutShort(
                upstream: source.name, received: start - range.lowerBound, expected: Int64(range.count))
        }
        position.withLock { $0 = end }
        world.journal.countUpstreamBytes(end - start, of: source.body, at: source.node)
        return version.buffer(start..<end)
    }

    func cancel() {
        guard let reached = position.withLock({ $0.take() }) else { return }
        source.world.journal.facts.withLock { $0.openResponses -= 1 }
        source.world.journal.trace(source.node, "\(source.name): sent \(range.lowerBound)..<\(reached)")
    }
}
