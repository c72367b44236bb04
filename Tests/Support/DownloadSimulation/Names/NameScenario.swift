/// What a seed chooses for the simulation of names: a link, the conditions of the upstream, and the pulls of one name.
/// Times are in seconds.
struct NameScenario: Sendable {
    enum Condition: Sendable, Equatable {
        /// Only the name takes this long, as a branch does at a module proxy.
        case healthy(delay: Double)
        /// Every response takes this long, that to a probe too.
        case busy(delay: Double)
        /// Probes are answered, and the name is not.
        case stuck
        /// Packets vanish.
        case blackHole
        /// Connections are accepted, and nothing is answered.
        case hanging
        case closedPort
        case badGateway
        /// The name has turned private.
        case refusing
        /// The name can be looked up, but its new content gets status 429.
        case quotaUsedUp
    }

    struct Phase: Sendable {
        let span: Range<Double>
        let condition: Condition
    }

    struct Pull: Sendable {
        let time: Double
        /// Whether the node has just been restarted.
        let followsRestart: Bool
        /// Whether the name has just moved.
        let followsMove: Bool
    }

    let roundTrip: Double
    /// The round trips of the name lookup, and those of a whole connection.
    let lookupTrips: Double
    let connectionTrips: Double
    /// Whether the name is a branch of a Go module instead of a tag.
    let isBranch: Bool
    private(set) var phases: [Phase] = []
    private(set) var pulls: [Pull] = []

    var connectTime: Double { roundTrip * connectionTrips }

    init(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        roundTrip = random.pick([0.001, 0.02, 0.1, 0.3, 0.6, 1, 1.5, 2])
        isBranch = random.happens(0.4)
        // A connection must fit into the default connect timeout.
        let handshakeTrips = random.pick(roundTrip > 1 ? [1.0, 2] : [1.0, 2, 3])
        lookupTrips = (handshakeTrips + 1) * roundTrip < 5 && random.happens(0.5) ? 1 : 0
        connectionTrips = lookupTrips + handshakeTrips
        var time = 0.0
        for index in 0..<8 {
            let condition = index == 0 ? .healthy(delay: 0) : condition(&random)
            let start = time
            for _ in 0...random.below(4) {
                time += random.pick([0.3, 2, 9, 20, 20, 70, 200]) * random.number(1...1.2)
                pulls.append(
                    Pull(time: time, followsRestart: random.happens(0.15), followsMove: random.happens(0.6)))
            }
            time += random.pick([0.5, 20, 20])
            phases.append(Phase(span: start..<time, condition: condition))
        }
    }

    private func condition(_ random: inout SeededRandom) -> Condition {
        // After an outage, a pull waits for a probe, and then needs a connection and two requests.
        let spare = max(0, 13.5 - 2 * connectTime - 3 * roundTrip)
        return random.pick([
            .healthy(delay: 0), .healthy(delay: random.number(0...spare)),
            .healthy(delay: random.number(0...spare)),
            .busy(delay: random.number(0...min(3, spare / 2))), .stuck, .blackHole, .blackHole, .hanging,
            .closedPort,
            .badGateway, .refusing, isBranch ? .healthy(delay: 0) : .quotaUsedUp,
        ])
    }

    /// The last phase never ends.
    func phase(at time: Double) -> Phase {
        phases.first { $0.span.contains(time) } ?? phases[phases.count - 1]
    }

    func version(at time: Double) -> Int { pulls.count { $0.followsMove && $0.time - 0.002 <= time } }
}
