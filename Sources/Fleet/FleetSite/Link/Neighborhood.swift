import FleetModel
import FleetPlan
import Gossip
import Support

/// Lets one node of an enrolled site poll the head office for the others.
///
/// Every second, a node asks those with lower keys what they poll. One that polls the same parent with the same state
/// names the asking node in its requests, which keeps that node online.
package final class Neighborhood: Sendable {
    /// What a node tells a neighbor about one parent that it polls.
    struct Poll: Codable, Sendable {
        var state: UInt64
        /// The milliseconds since a request last named the neighbor, if one has.
        var named: Int?
    }

    private struct Speaker {
        let poll: NeighborPoll
        let heard: ContinuousClock.Instant
    }

    private struct Listener {
        var states: [UInt64] = []
        var asked: ContinuousClock.Instant
        var named: [String: ContinuousClock.Instant] = [:]
    }

    private struct State {
        var speakers: [String: Speaker] = [:]
        var listeners: [UInt32: Listener] = [:]
    }

    /// How long a question or an answer counts.
    private static let validity = Duration.seconds(4)
    private static let candidateLimit = 3

    private let process: UInt32
    private let environment: Watched<FleetEnvironment>
    private let state = Watched(State())

    init(process: UInt64, _ environment: Watched<FleetEnvironment>) {
        self.process = UInt32(truncatingIfNeeded: process)
        self.environment = environment
    }

    private var now: ContinuousClock.Instant { environment.value.clock.now }

    /// This node's sessions, by the parent's URL.
    private var sessions: [String: LinkStatus.Session] {
        environment.value.node.linkChannel.status.value.sessions
    }

    /// The polls of the neighbors, by the parent's URL.
    var polls: [String: NeighborPoll] {
        state.value.speakers.filter { now - $0.value.heard < Self.validity }.mapValues(\.poll)
    }

    /// Returns the processes to name in a request to a parent.
    func nameListeners(to parent: String) -> [UInt32] {
        let now = now
        guard let session = sessions[parent], session.isPolled else { return [] }
        return state.update { state in
            let processes = state.listeners.filter {
                now - $1.asked < Self.validity && $1.states.contains(session.state)
            }.keys.sorted()
            for process in processes { state.listeners[process]?.named[parent] = now }
            return processes
        }
    }

    /// Answers a neighbor's question, or returns nil if the request is none.
    /// - Parameter values: returns the values of a query field.
    package func answer(_ values: (String) -> [String]) throws -> [UInt8]? {
        guard let process = values("neighbor").first.flatMap({ UInt32($0) }) else { return nil }
        let now = now
        let interval = Duration.milliseconds(values("interval").first.flatMap { UInt32($0) } ?? 0)
        // A neighbor with a shorter interval would be shown offline between this node's polls.
        let isServed = interval + .milliseconds(1) > environment.value.settings.interval
        let states = values("state").prefix(16).compactMap { UInt64($0) }
        let sessions = sessions
        let polls: [String: Poll] = state.update { state in
            state.listeners = state.listeners.filter { now - $1.asked < Self.validity * 4 }
            guard isServed,
                state.listeners[process] != nil || state.listeners.count < PollRequest.neighborLimit
            else { return [:] }
            var listener = state.listeners[process] ?? Listener(asked: now)
            listener.asked = now
            listener.states = states
            state.listeners[process] = listener
            var polls: [String: Poll] = [:]
            for (parent, session) in sessions where session.isPolled {
                let age = listener.named[parent].map { Int((now - $0) / .milliseconds(1)) }
                polls[parent] = Poll(state: session.state, named: age)
            }
            return polls
        }
        return try JSONCoding.encode(polls)
    }

    /// Asks the neighbors until the task is cancelled.
    /// - Parameter changed: called after each round.
    func run(changed: @Sendable () -> Void) async {
        await PeriodicTask.run(clock: environment.value.clock.monotonic) {
            let current = environment.value
            let states = sessions.values.map(\.state)
            var speakers: [String: Speaker] = [:]
            for node in states.isEmpty ? [] : candidates(in: current) where speakers.isEmpty {
                speakers = (try? await ask(node, states: states, current)) ?? [:]
            }
            let hadSpeakers = state.update { [speakers] in !exchange(&$0.speakers, with: speakers).isEmpty }
            if hadSpeakers || !speakers.isEmpty { changed() }
            return min(current.settings.interval, .seconds(1))
        }
    }

    private func candidates(in current: FleetEnvironment) -> ArraySlice<NodeID> {
        let (own, zone) = (current.node.key.id, current.node.cluster?.gossip.credentials.zone)
        return current.members.filter {
            $0.isUp && $0.zone == zone && $0.node.bytes.lexicographicallyPrecedes(own.bytes)
                && current.siteKeys?.contains("\($0.node)") == true
        }.map(\.node).sorted { $0.bytes.lexicographicallyPrecedes($1.bytes) }.prefix(Self.candidateLimit)
    }

    private func ask(_ node: NodeID, states: [UInt64], _ current: FleetEnvironment) async throws
        -> [String: Speaker]
    {
        let query =
            "neighbor=\(process)&interval=\(Int(current.settings.interval / .milliseconds(1)))"
            + states.map { "&state=\($0)" }.joined()
        let bytes = try await Uplink.member(node).get(query, limit: 16 << 10, current)
        let now = now
        return try JSONCoding.decode([String: Poll].self, from: bytes).mapValues { poll in
            let named = poll.named.map { now - .milliseconds(UInt32(clamping: $0)) }
            return Speaker(poll: NeighborPoll(state: poll.state, named: named), heard: now)
        }
    }
}
