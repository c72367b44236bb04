internal import ChunkStore
internal import CopyPlacement
internal import Gossip
internal import PeerExchange
internal import Support

/// What this node has learned about one neighbor, and when it has to ask again.
struct NeighborRecord: Sendable {
    /// The two addresses between which a measurement holds.
    struct Link: Hashable, Sendable {
        let own: Endpoint
        let other: Endpoint
    }

    /// The facts whose change makes an exchange of declarations outdated.
    struct Version: Hashable, Sendable {
        let incarnation: Incarnation
        let inventorySequence: UInt64
        /// Counts the changes to this node's own declaration.
        let own: Int
    }

    enum Step {
        case measure, exchange
    }

    private static let exchangePause = Duration.seconds(1)
    private static let retries = Backoff(initial: .seconds(1), maximum: .seconds(60))
    private static let remeasurements = Backoff(initial: .seconds(2), maximum: .seconds(86400))
    /// The number of measurements after which the next one is due in more than eight minutes.
    private static let rareMeasurements = 4

    private(set) var declaration: StoreDeclaration?
    private var declaredAt: ContinuousClock.Instant?
    /// Whether the member's release has no profiles.
    var isEarlierRelease = false
    /// Whether a step is in progress.
    var isBusy = false
    private var measured: (link: Link, locality: Neighbor.Locality)?
    private var measureAt: ContinuousClock.Instant?
    private var measurements = 0
    private var exchanged: Version?
    private var exchangeAt: ContinuousClock.Instant?
    private var failures = 0

    var isRemote: Bool { measured?.locality.isRemote ?? false }

    /// Returns whether the records describe the neighbor differently, apart from their schedules.
    func differs(from other: NeighborRecord) -> Bool {
        declaration != other.declaration || isEarlierRelease != other.isEarlierRelease
            || measured?.link != other.measured?.link || measured?.locality != other.measured?.locality
    }

    mutating func note(_ declared: StoreDeclaration?, now: ContinuousClock.Instant) {
        declaration = declared
        declaredAt = now
        isEarlierRelease = declared == nil
    }

    /// Replaces the declared room with the one in the result of an offer, which has fewer fields.
    mutating func note(room: CopyRoom?, now: ContinuousClock.Instant) {
        let earlier = declaration?.room
        declaration?.room = room
        declaration?.room?.lacking = earlier?.lacking ?? 0
        declaration?.room?.ranksByValue = earlier?.ranksByValue ?? false
        declaredAt = now
    }

    /// Returns the declared room, whose victim has aged since.
    func room(at now: ContinuousClock.Instant) -> CopyRoom? {
        guard var room = declaration?.room else { return nil }
        if let use = room.victim?.use, let declaredAt {
            room.victim?.use = use.shifted(by: -Int64((now - declaredAt) / .seconds(1)) * 1000)
        }
        return room
    }

    func locality(over link: Link) -> Neighbor.Locality {
        measured.flatMap { $0.link == link ? $0.locality : nil } ?? .unmeasured
    }

    /// Returns the next step and its earliest time, or nil if everything is current.
    func next(
        over link: Link, at version: Version, now: ContinuousClock.Instant
    ) -> (step: Step, at: ContinuousClock.Instant)? {
        guard !isBusy else { return nil }
        guard let measured, measured.link == link else { return (.measure, now) }
        guard measured.locality == .local else { return measureAt.map { (.measure, $0) } }
        return exchanged == version ? nil : (.exchange, exchangeAt ?? now)
    }

    mutating func note(_ result: LocalityProbe.Result, over link: Link, now: ContinuousClock.Instant) {
        let isRepeated =
            measured?.link == link && (measured?.locality == .unmeasured) == (result.locality == .unmeasured)
        measurements = isRepeated ? measurements + 1 : 0
        if result.repetition == .rarely { measurements = max(measurements, Self.rareMeasurements) }
        measured = (link, result.locality)
        let delay =
            result.locality == .unmeasured
            ? Self.retries.delay(doublings: measurements)
            : Self.remeasurements.delay(doublings: 2 * measurements)
        measureAt = result.repetition == .never ? nil : now + delay
    }

    /// - Parameter reply: nil if the member did not respond.
    mutating func noteExchange(_ reply: PeerReply?, at version: Version, now: ContinuousClock.Instant) {
        var declared: StoreDeclaration?
        if case .ok(let bytes)? = reply {
            var reader = WireReader(bytes)
            declared = try? StoreDeclaration(from: &reader)
        }
        guard declared != nil || reply == .unsupported else {
            exchanged = nil
            exchangeAt = now + Self.retries.delay(doublings: failures)
            failures += 1
            return
        }
        note(declared, now: now)
        exchanged = version
        exchangeAt = now + Self.exchangePause
        failures = 0
    }
}
