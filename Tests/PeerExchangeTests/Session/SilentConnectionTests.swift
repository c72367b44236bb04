import Gossip
import Logging
import NIOPosix
import PeerExchange
import Support
import Synchronization
import Testing

/// Connections on which nothing comes any more, though nobody has closed them.
@Suite("Silent connections", .timeLimit(.minutes(1)))
struct SilentConnectionTests {
    /// Two members, and connections of the second one that look for the first where they are told.
    private struct Bench {
        let (called, caller): (TestMember, TestMember)
        let location = Location()
        let connections: PeerConnections

        final class Location: Sendable {
            let endpoint = Mutex<Endpoint?>(nil)
        }

        init() async throws {
            let root = try TestRoot()
            called = try await TestMember(try root.credentials()) { _, _ in .ok([1]) }
            caller = try await TestMember(try root.credentials())
            var limits = SessionLimits()
            limits.silenceTimeout = .milliseconds(100)
            let (gossip, location) = (caller.gossip, location)
            connections = PeerConnections(
                identity: SessionIdentity(
                    credentials: caller.credentials, certifiedRecord: { gossip.certifiedRecord },
                    admit: { await gossip.admit($0, dialed: $1) }),
                limits: limits, counters: ExchangeCounters(), group: MultiThreadedEventLoopGroup.singleton,
                logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            ) { _ in location.endpoint.withLock { $0 } }
        }

        func relay() async throws -> Relay {
            let relay = try await Relay(to: called.endpoint)
            location.endpoint.withLock { $0 = relay.endpoint }
            return relay
        }

        func call(within silence: Duration = .seconds(10)) async throws(PeerFailure) -> PeerReply {
            try await connections.call(.ping, of: called.id, within: .small(silence))
        }

        func stop(_ relays: Relay...) async {
            await connections.stop()
            for relay in relays { await relay.stop() }
            await called.stop()
            await caller.stop()
        }
    }

    @Test func reconnectsAfterUnansweredCall() async throws {
        let bench = try await Bench()
        let relay = try await bench.relay()
        #expect(try await bench.call() == .ok([1]))
        #expect(try await bench.call() == .ok([1]))
        #expect(relay.count == 1)
        try await relay.forget()
        await #expect(throws: PeerFailure.timedOut) { try await bench.call(within: .milliseconds(200)) }
        #expect(try await bench.call() == .ok([1]))
        #expect(relay.count == 2)
        await bench.stop(relay)
    }

    @Test func leavesSilentPeerAlthoughCallAllowsWork() async throws {
        let bench = try await Bench()
        let relay = try await bench.relay()
        #expect(try await bench.call() == .ok([1]))
        try await relay.forget()
        let timeout = CallTimeout(silence: .milliseconds(200), inAll: .seconds(3600)).allowingWork(
            for: .seconds(3600))
        await #expect(throws: PeerFailure.timedOut) {
            try await bench.connections.call(.ping, of: bench.called.id, within: timeout)
        }
        await bench.stop(relay)
    }

    @Test func waitsForSlowPeerThatAnswersPings() async throws {
        let root = try TestRoot()
        let pings = Watched(0)
        let slow = try await TestMember(try root.credentials()) { request, _ in
            guard request != .ping else {
                pings.update { $0 += 1 }
                return .ok([])
            }
            // The fourth ping comes after the call's limit for silence.
            _ = try? await pings.wait { $0 >= 4 }
            return .ok([1])
        }
        let caller = try await TestMember(
            try root.credentials(), seeds: [.init(endpoint: slow.endpoint, node: slow.id)])
        #expect(await caller.sees([slow.id]))
        let reply = try await caller.connections.call(
            .hosting([0]), of: slow.id, within: .piece(.seconds(3)).allowingWork(for: .seconds(3600)))
        #expect(reply == .ok([1]))
        await caller.stop()
        await slow.stop()
    }

    @Test func dialsNewAddressDespiteOpenConnection() async throws {
        let bench = try await Bench()
        let first = try await bench.relay()
        #expect(try await bench.call() == .ok([1]))
        try await first.forget()
        let second = try await bench.relay()
        #expect(try await bench.call() == .ok([1]))
        #expect(second.count == 1)
        try await second.forget()
        let third = try await Relay(to: bench.called.endpoint)
        _ = try await bench.connections.exchange([0], with: third.endpoint, expecting: bench.called.id)
        #expect(third.count == 1)
        await bench.stop(first, second, third)
    }

    @Test func reconnectsToPreviouslyUnreachableMember() async throws {
        let bench = try await Bench()
        let relay = try await bench.relay()
        #expect(try await bench.call() == .ok([1]))
        try await relay.forget()
        bench.connections.retire(bench.called.id)
        #expect(try await bench.call() == .ok([1]))
        #expect(relay.count == 2)
        await bench.stop(relay)
    }

    @Test func closesSilentConnectionBeforeHandshakeTimeout() async throws {
        var limits = SessionLimits()
        limits.greetingTimeout = .milliseconds(100)
        limits.handshakeTimeout = .seconds(3600)
        let member = try await TestMember(try TestRoot().credentials(), limits: limits)
        try await member.receiveRaw([])
        await member.stop()
    }

    @Test func closesConnectionThatOnlyReplaysFirstMessage() async throws {
        var limits = SessionLimits()
        limits.handshakeTimeout = .milliseconds(100)
        limits.idleTimeout = .seconds(3600)
        let root = try TestRoot()
        let member = try await TestMember(try root.credentials(), limits: limits)
        try await member.receiveRaw(try member.first(of: try root.credentials()))
        await member.stop()
    }
}
