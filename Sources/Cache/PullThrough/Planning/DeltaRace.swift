import FetchPlanning

/// The state of a delta or a chunk exchange, and of the link to its sender.
package struct DeltaProgress: Sendable, Equatable {
    /// The download sets its `offset`.
    package var progress: Pacer.Progress
    /// Whether plain bytes may be faster.
    package var isPaced: Bool
    /// In seconds.
    package var roundTrip: Double
    /// Below this rate in bytes per second, a rate that is known from earlier transfers is not measured again.
    package var slowRate: Double

    package init(_ progress: Pacer.Progress, isPaced: Bool, roundTrip: Double, slowRate: Double) {
        self.progress = progress
        self.isPaced = isPaced
        self.roundTrip = roundTrip
        self.slowRate = slowRate
    }
}

/// What a download tells the supply of a delta.
package enum DeltaCommand: Sendable, Equatable {
    /// The delta is wanted. Until then, plain bytes measure the link.
    case request
    case plainRuns(Bool)
    case receivedPlain(count: Int64)
    /// The plain bytes or the delta were interrupted, and the delta continues alone.
    case continueAlone
    /// The rest of the body comes as plain bytes.
    case abandon
}

/// Decides whether plain bytes arrive beside a delta, or instead of it (Sources/Cache/deltas.md).
struct DeltaRace: Sendable {
    /// Whether the sender is still comparing bases that seldom help.
    private(set) var isDoubtful: Bool
    private(set) var isPaced = true
    /// The rate of the plain bytes, if it was known before the delta was negotiated.
    private let knownRate: Double?
    private var pacer: Pacer?
    private var isRequested = false
    private var plainCount: Int64 = 0
    /// The seconds in which this process did not run.
    private var pausedSeconds = 0.0

    init(isDoubtful: Bool, knownRate: Double?) {
        self.isDoubtful = isDoubtful
        self.knownRate = knownRate
    }

    mutating func skip(_ pause: Duration) { pausedSeconds += pause / .seconds(1) }

    /// Returns the supplies to use from now on, and what to tell the delta.
    mutating func review(_ measured: Measurements, of delta: DeltaProgress, size: Int64)
        -> (step: Pacer.Step, commands: [DeltaCommand])
    {
        var commands = countPlainBytes(measured)
        isDoubtful = delta.progress.isDoubtful
        isPaced = delta.isPaced
        var progress = delta.progress
        progress.time -= pausedSeconds
        progress.offset = min(measured.received, size)
        // The link may have become faster, but plain bytes that prove it would cost more than the delta.
        if progress.linkRate == nil, let knownRate, knownRate < delta.slowRate {
            progress.linkRate = knownRate
        }
        var pacer =
            pacer
            ?? Pacer(
                range: min(measured.initial, size)..<size, roundTrip: delta.roundTrip)
        let step = isPaced ? pacer.next(progress) : .delta
        self.pacer = pacer
        if !isRequested, step != .plain, step == .delta || pacer.wantsDelta(progress) {
            isRequested = true
            commands.append(.request)
        }
        return (step, commands)
    }

    private mutating func countPlainBytes(_ measured: Measurements) -> [DeltaCommand] {
        let added = measured.received - measured.initial - measured.rebuilt - plainCount
        guard added > 0 else { return [] }
        plainCount += added
        return [.receivedPlain(count: added)]
    }
}
