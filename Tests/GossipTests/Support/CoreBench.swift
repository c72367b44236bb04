import Foundation
import Gossip

/// A few cores on one clock, whose datagrams and exchanges arrive at once or not at all.
struct CoreBench {
    let cluster: TestCluster
    private(set) var cores: [GossipCore] = []
    private(set) var credentials: [ClusterCredentials] = []
    private var rngs: [GossipRandom] = []
    private(set) var now = GossipTime(nanoseconds: 1_000_000_000)
    /// What each node said happened.
    var events: [[GossipEvent]] = []
    private(set) var kept: [[UInt8]] = []
    /// Every datagram that was sent: whose, to whom, what.
    private(set) var sent: [(from: Int, to: Int?, bytes: [UInt8])] = []
    /// Bytes of exchanges, both ways.
    private(set) var exchangeBytes = 0
    private(set) var exchangesTried: [Int: Int] = [:]
    private(set) var replies: [UInt64: [UInt8]] = [:]
    private(set) var answers: [UInt64: OwnerResponse] = [:]
    /// What became of trials.
    private(set) var connectivityProbes: [UInt64: Duration?] = [:]
    /// Larger datagrams vanish.
    var widest = Int.max
    /// The pairs of sender and receiver between which datagrams vanish.
    var blockedUDP: Set<[Int]> = []
    /// Whether the nodes understand batches of datagrams, which release 0.5.0 does not.
    var hasTunnels = true
    private(set) var refusedBatches = 0
    /// Nodes that neither send nor receive.
    var silent: Set<Int> = []
    /// Nodes that are switched off: they are silent, and are not woken.
    var stopped: Set<Int> = [] { didSet { silent = silent.subtracting(oldValue).union(stopped) } }
    /// The nodes that are not at the endpoint of their number.
    var moved: [Int: Endpoint] = [:]
    /// Whether beacons reach the other nodes.
    var hasBroadcast = false
    private(set) var beacons: [(from: Int, ports: [UInt16], bytes: [UInt8])] = []
    /// The seconds by which the wall clock is ahead.
    var clockError = 0.0
    /// What was sent and has not arrived.
    private var waiting: [Delivery] = []

    private enum Delivery {
        case input(GossipInput, to: Int)
        /// A question over TCP, whose answer arrives before whatever else comes of it.
        case request([UInt8], from: Int, token: UInt64, to: Int)
    }

    init(_ count: Int, cluster: TestCluster? = nil, knownTo: Int? = 0) throws {
        self.cluster = try cluster ?? TestCluster()
        for number in 0..<count {
            let seeds = number == knownTo ? [] : knownTo.map { [Self.endpoint($0)] } ?? []
            add(try self.cluster.credentials(), seeds: seeds)
        }
    }

    static func endpoint(_ number: Int) -> Endpoint {
        Endpoint(address: [10, 0, UInt8(number >> 8), UInt8(number & 255)], port: 4891)!
    }

    /// - Parameter shape: what is different about it.
    mutating func add(
        _ credentials: ClusterCredentials, seeds: [Endpoint], state: [UInt8] = [],
        shape: (inout GossipConfiguration) -> Void = { _ in }
    ) {
        cores.append(make(credentials, number: cores.count, seeds: seeds, state: state, shape))
        self.credentials.append(credentials)
        events.append([])
        kept.append([])
    }

    /// Starts a node again.
    mutating func restart(
        _ number: Int, seeds: [Endpoint] = [], state: [UInt8],
        shape: (inout GossipConfiguration) -> Void = { _ in }
    ) {
        cores[number] = make(credentials[number], number: number, seeds: seeds, state: state, shape)
    }

    private mutating func make(
        _ credentials: ClusterCredentials, number: Int, seeds: [Endpoint], state: [UInt8],
        _ shape: (inout GossipConfiguration) -> Void
    ) -> GossipCore {
        // No start draws the numbers of the one before, whatever it begins with.
        var rng =
            number < rngs.count
            ? rngs[number] : GossipRandom(seed: [UInt8](repeating: UInt8(number), count: 32))
        var configuration = GossipConfiguration(
            endpoints: [location(of: number)], seeds: seeds.map { .init(endpoint: $0) }, software: "test")
        shape(&configuration)
        let core = GossipCore(
            configuration, credentials: credentials, trust: cluster.trust(), state: state, now: now,
            wall: wall, rng: &rng)
        if number < rngs.count { rngs[number] = rng } else { rngs.append(rng) }
        return core
    }

    var wall: Date { cluster.start.addingTimeInterval(Double(now.nanoseconds) / 1e9 + clockError) }

    /// Gives an input and then everything that comes of it, in the order in which it was sent.
    mutating func give(_ input: GossipInput, to number: Int) {
        waiting.append(.input(input, to: number))
        guard waiting.count == 1 else { return }
        var next = 0
        while next < waiting.count {
            switch waiting[next] {
            case .input(let input, let number): receive(input, number)
            case .request(let bytes, let requester, let token, let target):
                let reply = UInt64.max - token
                replies[reply] = nil
                let behind = waiting.count
                receive(.exchangeRequest(bytes, from: credentials[requester].id, token: reply), target)
                let answer = replies[reply] ?? []
                exchangeBytes += bytes.count + answer.count
                let input = GossipInput.exchangeAnswer(
                    token: token, .success((credentials[target].id, answer)))
                waiting.insert(.input(input, to: requester), at: behind)
            }
            next += 1
        }
        waiting = []
    }

    private mutating func receive(_ input: GossipInput, _ number: Int) {
        var effects: [GossipEffect] = []
        cores[number].receive(input, now: now, wall: wall, rng: &rngs[number], into: &effects)
        for effect in effects { perform(effect, of: number) }
    }

    private func location(of number: Int) -> Endpoint { moved[number] ?? Self.endpoint(number) }

    private func number(at endpoint: Endpoint) -> Int? {
        if let number = moved.first(where: { $0.value == endpoint })?.key { return number }
        let number = Int(endpoint.address[2]) << 8 | Int(endpoint.address[3])
        return cores.indices.contains(number) && moved[number] == nil ? number : nil
    }

    private mutating func perform(_ effect: GossipEffect, of number: Int) {
        switch effect {
        case .send(let bytes, let endpoint):
            let target = self.number(at: endpoint)
            sent.append((number, target, bytes))
            guard let target, !silent.contains(number), !silent.contains(target), bytes.count <= widest,
                !blockedUDP.contains([number, target])
            else { return }
            give(.datagram(bytes, from: location(of: number)), to: target)
        case .exchange(let token, let endpoint, let expecting, let bytes):
            exchangesTried[number, default: 0] += 1
            guard let target = self.number(at: endpoint), !silent.contains(number), !silent.contains(target),
                expecting == nil || expecting == credentials[target].id
            else {
                return give(
                    .exchangeAnswer(token: token, .failure(ExchangeFailure("nobody there"))), to: number)
            }
            if !hasTunnels, DatagramBatch.isBatch(bytes) {
                refusedBatches += 1
                return give(.exchangeAnswer(token: token, .success((credentials[target].id, []))), to: number)
            }
            waiting.append(.request(bytes, from: number, token: token, to: target))
        case .beacon(let beacon, let ports):
            let (source, random) = (location(of: number), rngs[number].bytes(Beacon.randomByteCount))
            let bytes = beacon.sealed(from: source, secret: credentials[number].secret, random: random)
            beacons.append((number, ports, bytes))
            guard hasBroadcast, !silent.contains(number) else { return }
            for target in cores.indices where !silent.contains(target) {
                if ports.contains(location(of: target).port) {
                    give(.datagram(bytes, from: source), to: target)
                }
            }
        case .reply(let token, let bytes): replies[token] = bytes
        case .answer(let token, let answer): answers[token] = answer
        case .tried(let token, let span): connectivityProbes[token] = .some(span)
        case .event(let event): events[number].append(event)
        case .persist(let bytes): kept[number] = bytes
        }
    }

    /// Lets time pass; everybody is woken when it wants to be.
    mutating func run(for span: Duration) {
        let end = now + span
        while true {
            let next = cores.indices.filter { !stopped.contains($0) }.map { ($0, cores[$0].nextWake) }.min {
                $0.1 < $1.1
            }
            guard let next, next.1 <= end else { break }
            now = max(now + .microseconds(10), next.1)
            give(.wake, to: next.0)
        }
        now = max(now, end)
    }

    /// Lets a long time pass at once, and then the next minute normally.
    mutating func skip(_ span: Duration) {
        now = now + span
        run(for: .seconds(61))
    }

    /// Reaches into a core.
    /// - Returns: what comes of it.
    @discardableResult
    mutating func change(_ number: Int, _ body: (inout GossipCore) -> Void) -> [GossipEffect] {
        cores[number].cluster.begin(now: now, trusted: wall, random: rngs[number])
        body(&cores[number])
        return cores[number].cluster.effects
    }

    func state(of subject: Int, seenBy observer: Int) -> MemberView.State? {
        cores[observer].view(of: credentials[subject].id, now: now)?.state
    }

    mutating func forgetTraffic() {
        (sent, beacons) = ([], [])
        exchangeBytes = 0
        exchangesTried = [:]
    }
}
