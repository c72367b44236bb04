import Bandwidth
import ServerTesting

/// The true time, the source of all chance, and the results of one seed.
final class SimulatedWorld {
    /// The interval of reports.
    static let interval = Duration.seconds(2 * 3600)
    /// Longer than four intervals, so that a node is offline unless it has reported in the current round.
    static let round = Duration.seconds(9 * 3600)

    let bug: PlantedBug?
    var hasFaults = true
    /// True once a round has had a violation. What would follow from it says little.
    var hasEnded = false
    private var random: SeededRandom
    /// Seconds since 1970.
    private(set) var now = FakeTime.seconds
    private(set) var instant = ContinuousClock.now
    private(set) var events: Set<SimulatedEvent> = []
    /// Counts the events, so that the simulation can tell when the fleet has settled.
    private(set) var activity = 0
    /// The first violation of each invariant.
    private(set) var violations: [Violation] = []
    /// What has happened, for a person who looks into a failed seed. Nil unless it is wanted.
    private(set) var trace: [String]?

    init(seed: UInt64, bug: PlantedBug?, isTraced: Bool) {
        random = SeededRandom(seed: seed)
        self.bug = bug
        trace = isTraced ? [] : nil
    }

    func advance(by duration: Duration) {
        now += duration.components.seconds
        instant += duration
    }

    func below(_ limit: Int) -> Int { Int(random.next() % UInt64(limit)) }
    func chance(oneIn count: Int) -> Bool { below(count) == 0 }
    func fault(oneIn count: Int) -> Bool { hasFaults && chance(oneIn: count) }

    func pick<Element>(_ elements: [Element]) -> Element? {
        elements.isEmpty ? nil : elements[below(elements.count)]
    }

    func note(_ event: SimulatedEvent, _ detail: @autoclosure () -> String = "") {
        events.insert(event)
        if event.isProgress { activity += 1 }
        log("\(event) \(detail())")
    }

    func log(_ line: @autoclosure () -> String) {
        guard trace != nil else { return }
        let text = line()
        trace?.append(text)
    }

    /// Records a violation unless `condition` holds.
    func expect(_ invariant: Invariant, _ condition: Bool, _ otherwise: @autoclosure () -> String) {
        guard !condition, !hasEnded, !violations.contains(where: { $0.invariant == invariant }) else {
            return
        }
        let violation = Violation(invariant: invariant, detail: otherwise())
        violations.append(violation)
        log("VIOLATION \(violation)")
    }

    /// Runs something that does not really happen, without faults.
    func hypothetically(_ body: () -> Void) {
        let before = (hasFaults, events, activity, trace)
        hasFaults = false
        body()
        (hasFaults, events, activity, trace) = before
    }
}

/// A time zone, as its offset in seconds.
struct SimulatedZone {
    let offset: Int64

    func weekTime(at time: Int64) -> WeekTime {
        let minutes = Int((time + offset) / 60)
        return WeekTime(day: (minutes / 1440 + 3) % 7, minute: minutes % 1440)
    }
}
