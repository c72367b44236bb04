import Gossip
import PeerExchange
import Support
import Synchronization

/// Carries calls between the nodes. As in a session, the replies on a connection are sent one after another, and
/// are sent even if their caller has left.
final class SimulatedNetwork: Sendable {
    private final class Connection: Sendable {
        let turn = AsyncMutex()
        let times = Mutex(CallTimes())
    }

    private struct Caller: PeerCaller {
        let network: SimulatedNetwork
        let node: Int

        func call(_ request: PeerRequest, of peer: NodeID, within timeout: CallTimeout)
            async throws(PeerFailure) -> PeerReply
        {
            guard let callee = network.world.node(peer) else { throw .unknown }
            return try await network.call(request, from: node, to: callee, within: timeout)
        }
    }

    private static let largeFragmentSize = 4096

    let servers = Mutex<[Int: ContentServer]>([:])
    private let world: World
    /// By caller and callee.
    private let connections: [[Connection]]

    init(_ world: World) {
        self.world = world
        connections = world.clocks.map { _ in world.clocks.map { _ in Connection() } }
    }

    func caller(of node: Int) -> any PeerCaller { Caller(network: self, node: node) }

    private func call(_ request: PeerRequest, from caller: Int, to callee: Int, within timeout: CallTimeout)
        async throws(PeerFailure) -> PeerReply
    {
        let reply = OneShot<PeerReply>()
        Task.detached { try await self.serve(request, from: caller, at: callee, reply) }
        let clock = world.clocks[caller]
        let connection = connections[caller][callee]
        let begun = clock.runningTime
        while true {
            let now = clock.runningTime
            let deadline = connection.times.withLock { $0.deadline(timeout, begun: begun) }
            guard now < deadline else {
                world.journal.trace(caller, "call to node \(callee) timed out: \(Self.summary(of: request))")
                throw .timedOut
            }
            let pingTime = connection.times.withLock { $0.pingTime(timeout, begun: begun) } ?? deadline
            guard now < pingTime else {
                connection.times.withLock { $0.notePing() }
                Task.detached { try await self.serve(.ping, from: caller, at: callee, OneShot()) }
                continue
            }
            do {
                // The reply to a ping makes the next one due.
                let wait = min(min(deadline, pingTime) - now, timeout.silence / 3)
                return try await reply.value(until: clock.now + wait, clock: clock)
            } catch {
                if Task.isCancelled { throw .closed("the request was canceled") }
            }
        }
    }

    private func serve(_ request: PeerRequest, from caller: Int, at callee: Int, _ result: OneShot<PeerReply>)
        async throws
    {
        var isConnected: Bool { !world.isDead(caller) && !world.isDead(callee) }
        let delay = world.scenario.delay(from: caller, to: callee)
        let clock = world.clocks[callee]
        try await clock.sleep(seconds: delay)
        guard isConnected else { return }
        let reply = try await answer(request, from: caller, at: callee)
        let connection = connections[caller][callee]
        let links = world.links(from: callee, to: caller)
        let size = if case .ok(let bytes) = reply { bytes.count } else { 0 }
        try await connection.turn.locked {
            var left = size
            repeat {
                let count = links.map(\.segmentSize).reduce(left, min)
                let sent = links.map { $0.send(count, at: world.time.seconds) }.reduce(0, max)
                try await clock.sleep(untilSecond: sent)
                guard isConnected else { return }
                let arrival = world.clocks[caller].runningTime + .seconds(delay)
                connection.times.withLock {
                    $0.noteReceived(isLarge: count >= Self.largeFragmentSize, now: arrival)
                }
                left -= count
            } while left > 0
        }
        try await world.clocks[caller].sleep(seconds: delay)
        guard isConnected else { return }
        world.journal.trace(
            caller, "node \(callee): \(Self.summary(of: request)) -> \(Self.summary(of: reply))")
        if case .bytes = request, world.scenario.nodes[caller].zone != world.scenario.nodes[callee].zone {
            world.journal.facts.withLock { $0.remoteBytes[caller, default: 0] += size }
        }
        result.fulfil(reply)
    }

    private func answer(_ request: PeerRequest, from caller: Int, at callee: Int) async throws -> PeerReply {
        guard let server = servers.withLock({ $0[callee] }) else { throw CancellationError() }
        switch request {
        case .find, .bytes, .service(.partials, _):
            if world.fault(.busy, of: callee) != nil { return .busy(200) }
        default: break
        }
        if case .find = request, let slowness = world.fault(.slowAnswers, of: callee) {
            try await world.clocks[callee].sleep(seconds: slowness.amount)
        }
        let own = world.credentials[caller]
        let reply = await server.answer(
            request, for: PeerIdentity(id: own.id, zone: own.zone, roles: own.roles))
        guard case .bytes = request, case .ok(var bytes) = reply, world.fault(.corruption, of: callee) != nil
        else { return reply }
        bytes[bytes.count / 2] ^= 1
        return .ok(bytes)
    }

    private static func summary(of request: PeerRequest) -> String {
        switch request {
        case .find: "find"
        case .bytes(_, _, let range): "bytes \(range)"
        case .service(let service, _): "\(service)"
        default: "\(request)"
        }
    }

    private static func summary(of reply: PeerReply) -> String {
        if case .ok(let bytes) = reply { "\(bytes.count) bytes" } else { "\(reply)" }
    }
}
