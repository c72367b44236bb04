import FetchPlanning
import Support
import Upstream

@testable import PullThrough

/// Drives a `PullPlan` from one sender to the next, for tests of the order in which senders are asked. Supplies stop
/// at once, and timers fire on time.
struct SteppedPlan {
    /// How the current step ends.
    enum Outcome {
        case start(contiguousEnd: Int64? = nil, size: Int64? = nil)
        /// The step is done, or its wait is over.
        case done
        /// A parked download has waited in vain.
        case timedOut
        case offered(size: Int64?, digest: Digest?, isLeased: Bool = false, isRemote: Bool = false)
        case notOffered(isLeased: Bool, isBusy: Bool = false)
        case passedOver(isLeased: Bool)
        case outpaced(contiguousEnd: Int64, gained: Bool)
        case stopped(contiguousEnd: Int64, gained: Bool, isBusy: Bool = false)
        case answered(offset: Int64 = 0, total: Int64? = nil, validator: String? = nil)
        case received(end: Int64, present: Int64 = 0, lostLease: Bool = false)
        case ended
        case failed(UpstreamFailure)
        case differs
        /// The disk accepts no more writes, and the bytes are passed on.
        case refused
        /// The disk accepts no writes, and the peers cannot send in order.
        case notAdmitted
    }

    /// What the plan waits for.
    enum Step: Equatable {
        case askPeers(localZoneFailed: Bool = false)
        case fetchFromPeers
        case ask(SourcePlan.Attempt)
        case begin(size: Int64?)
        case compare(upTo: Int64)
        case read(Range<Int64>)
        case drop
        case wait(Duration)
        case waitForSlot(Duration)
        case waitForDemand(Duration)
        case finish(size: Int64)
        case giveUp(PullPlan.End)
    }

    private(set) var plan: PullPlan
    private(set) var now = ContinuousClock.now
    /// What the node has measured when a timer fires.
    var measured = Measurements()
    private var extent = SinkExtent(end: 0)
    private var last: Step?

    init(_ body: PullPlan.Body, policy: TransferPolicy = TransferPolicy()) {
        plan = PullPlan(body, policy: policy)
        _ = plan.handle(.readersChanged(count: 1), now: now)
    }

    @discardableResult
    mutating func handle(_ event: PullPlan.Event) -> [PullPlan.Effect] {
        let effects = plan.handle(event, now: now)
        for effect in effects {
            switch effect {
            case .receive(_, let offset): extent = SinkExtent(end: offset, hasGained: false)
            case .stop(let supply): handle(.supplyEnded(supply, .stopped, extent))
            case .finish(let size): last = .finish(size: size)
            case .giveUp(let end): last = .giveUp(end)
            default: break
            }
        }
        return effects
    }

    mutating func next(_ outcome: Outcome, isWanted: Bool = true, after pause: Duration = .zero) -> Step {
        now += pause
        let before = plan.state
        if isWanted != (plan.demand.readers > 0) { handle(.readersChanged(count: isWanted ? 1 : 0)) }
        // A reader's arrival or departure may have ended the wait.
        if case .parked = before, !isParked { return step }
        report(outcome)
        return step
    }

    private var isParked: Bool { if case .parked = plan.state { true } else { false } }

    private mutating func report(_ outcome: Outcome) {
        switch (plan.state, outcome) {
        case (_, .start(let end, let size)): handle(.start(contiguousEnd: end, size: size))
        case (.discardingRemains, .done): handle(.dropped)
        case (.admittingReaders, .done): handle(.begun(isAdmitted: true))
        case (.pausing(let end), .done), (.awaitingBusyHolders(let end), .done),
            (.parked(let end), .timedOut):
            now = max(now, end)
            handle(.timerFired(measured))
        case (_, .done), (_, .timedOut): break
        case (_, .offered(let size, let digest, let isLeased, let isRemote)):
            var peers = SupplyOffer.Peers(size: size, digest: digest, isLeased: isLeased)
            peers.isRemote = isRemote
            handle(.offered(peers))
        case (_, .notOffered(let isLeased, let isBusy)):
            handle(.notOffered(isLeased: isLeased, isBusy: isBusy))
        case (_, .passedOver(let isLeased)): handle(.passedOver(isLeased: isLeased))
        case (_, .outpaced(let end, let gained)):
            extent = SinkExtent(end: end, hasGained: gained)
            let source = SourceEstimate(.server("a"), .upstream)
            _ = plan.changeReception(now) { _, reception in
                reception.end(.outpaced(source, by: source))
                return []
            }
            handle(.supplyEnded(.plain, .stopped, extent))
        case (_, .stopped(let end, let gained, let isBusy)):
            handle(
                .supplyEnded(.plain, .peersFailed(isBusy: isBusy), SinkExtent(end: end, hasGained: gained)))
        case (.comparing, .answered): handle(.compared(isSame: true))
        case (.comparing, .differs): handle(.compared(isSame: false))
        case (_, .answered(let offset, let total, let validator)):
            handle(.answered(SupplyOffer.Server(offset: offset, total: total, validator: validator)))
        case (_, .received(let end, let present, let lostLease)):
            extent = SinkExtent(end: end, present: max(end, present))
            handle(.received(extent))
            if lostLease { handle(.leaseLost) }
        case (_, .ended): handle(.supplyEnded(.plain, .exhausted, extent))
        case (.receiving, .failed(let failure)): handle(.supplyEnded(.plain, .failed(failure), extent))
        case (_, .failed(let failure)): handle(.failed(failure))
        case (_, .differs): handle(.supplyEnded(.plain, .differs, extent))
        case (.admittingReaders, .refused):
            handle(.storeRefused)
            handle(.begun(isAdmitted: true))
        case (_, .refused): handle(.storeRefused)
        case (_, .notAdmitted): handle(.begun(isAdmitted: false))
        }
    }

    var step: Step {
        let progress = plan.progress
        return switch plan.state {
        case .searching(let localZoneFailed): .askPeers(localZoneFailed: localZoneFailed)
        case .asking(let attempt): .ask(attempt)
        case .discardingRemains: .drop
        case .admittingReaders: .begin(size: progress.total)
        case .comparing: .compare(upTo: progress.offset)
        case .receiving where plan.isFromPeers: .fetchFromPeers
        case .receiving:
            .read(progress.offset..<max(progress.offset, min(progress.total ?? .max, plan.body.limit)))
        case .pausing(let end): .wait(end - now)
        case .awaitingBusyHolders(let end): .waitForSlot(end - now)
        case .parked(let end): .waitForDemand(end - now)
        case .starting, .findingPartial, .ended: last ?? .giveUp(.broken)
        }
    }
}
