import FetchPlanning
import Support
import Testing
import Upstream

@testable import PullThrough

/// When a download starts and stops the supplies of one sender, and why it leaves that sender.
@Suite struct ReceptionTests {
    private static let size: Int64 = 40_000_000
    private static let server = SourceID.server("upstream")
    private static let cut = UpstreamFailure.cutShort(upstream: "a", received: 1, expected: 9)

    /// A plan that is receiving, with a clock and all effects so far.
    private struct Run {
        var plan: PullPlan
        var now = ContinuousClock.now
        var measured = Measurements()
        private var timer: ContinuousClock.Instant?
        private var effects: [PullPlan.Effect] = []

        init(_ events: PullPlan.Event...) {
            var body = PullPlan.Body()
            body.isDigestNamed = true
            body.asksPeers = true
            body.size = size
            plan = PullPlan(body)
            measured.servers = [SourceEstimate(server, .upstream)]
            for event in [.readersChanged(count: 1), .start()] + events { handle(event) }
            _ = take()
            handle(.begun(isAdmitted: true))
        }

        mutating func handle(_ event: PullPlan.Event) {
            for effect in plan.handle(event, now: now) {
                switch effect {
                case .setTimer(let deadline): timer = deadline
                case .receive, .steerDelta(.receivedPlain), .steerDelta(.plainRuns): break
                default: effects.append(effect)
                }
            }
        }

        mutating func end(_ supply: Reception.Supply, _ outcome: Reception.Outcome, at end: Int64? = nil) {
            handle(.supplyEnded(supply, outcome, SinkExtent(end: end ?? measured.received)))
        }

        /// Fires the timers of a period in which bytes arrive at `rate` per second.
        mutating func run(for seconds: Double, rate: Double = 0) {
            let end = now + .seconds(seconds)
            while let due = timer, due <= end {
                let step = max(.zero, due - now)
                measured.received += Int64(rate * (step / .seconds(1)))
                measured.delta?.progress.time += step / .seconds(1)
                now += step
                timer = nil
                handle(.timerFired(measured))
            }
            now = end
        }

        /// Returns the effects since the last call.
        mutating func take() -> [PullPlan.Effect] { exchange(&effects, with: []) }
    }

    private static func peers(_ change: (inout SupplyOffer.Peers) -> Void = { _ in }) -> PullPlan.Event {
        var peers = SupplyOffer.Peers(size: size, digest: nil, isLeased: true)
        peers.isRemote = true
        peers.estimate = SourceEstimate(.server("peer"), .otherZone)
        peers.rivals = [server]
        change(&peers)
        return .offered(peers)
    }

    private static func answer(_ delta: SupplyOffer.Server.Delta = .none) -> PullPlan.Event {
        var answer = SupplyOffer.Server(total: size)
        answer.name = "upstream"
        answer.delta = delta
        return .answered(answer)
    }

    private static func delta(linkRate: Double?, isPaced: Bool = true) -> DeltaProgress {
        var progress = Pacer.Progress(time: 0, offset: 0)
        progress.linkRate = linkRate
        return DeltaProgress(progress, isPaced: isPaced, roundTrip: 0.02, slowRate: Pacer.slowRate)
    }

    // MARK: peers and servers

    @Test func slowPeersContinueDuringATrialAndAreThenLeft() {
        var run = Run(Self.peers())
        run.run(for: 1, rate: 200_000)
        guard case .measure(Self.server, _, isShared: true)? = run.take().last else {
            Issue.record("the server gets no trial")
            return
        }
        run.measured.servers[0].rate = 10e6
        run.handle(.trialEnded(Self.server, .measured, run.measured))
        #expect(run.take() == [.stop(.plain)])
        run.end(.plain, .stopped, at: 1000)
        let effects = run.take()
        guard case .close(.outpaced(_, let rival))? = effects.first else {
            Issue.record("the reason is missing: \(effects)")
            return
        }
        #expect(rival.id == Self.server && effects.last == .ask(.init(0, from: 1000)))
    }

    @Test func serverThatFailsItsTrialIsNotTriedAgain() {
        var run = Run(Self.peers())
        run.run(for: 1, rate: 200_000)
        _ = run.take()
        run.handle(.trialEnded(Self.server, .failed, run.measured))
        run.run(for: 30, rate: 200_000)
        #expect(run.take().isEmpty)
    }

    @Test func pauseOfThisProcessDoesNotMakeAFollowedZoneSlow() {
        var run = Run(Self.peers { $0.following = SupplyOffer.Following(lag: 1 << 20, sharesLinks: false) })
        run.measured.servers[0].rate = 10e6
        run.run(for: 0.5, rate: 10e6)
        run.now += .seconds(30)
        run.run(for: 0.5, rate: 10e6)
        #expect(run.take() == [.start(.plain)])
    }

    @Test(arguments: [(2.0, true), (6.0, false)])
    func lostLeaseEndsOnlyAYoungTransfer(seconds: Double, ends: Bool) {
        var run = Run(Self.peers())
        run.run(for: seconds, rate: 5e6)
        _ = run.take()
        run.handle(.leaseLost)
        #expect(run.take().contains(.stop(.plain)) == ends)
    }

    @Test func silentServerIsLeftForThePeersThatItReplaced() {
        var run = Run(.passedOver(isLeased: true), Self.answer())
        run.run(for: 1.5)
        // Neither a pause of this process nor a slow disk counts.
        run.now += .seconds(10)
        run.run(for: 0.2)
        run.measured.isWriting = true
        run.run(for: 5)
        #expect(run.take() == [.start(.plain)])
        run.measured.isWriting = false
        run.run(for: 2.2)
        #expect(run.take() == [.stop(.plain)])
        run.end(.plain, .stopped)
        #expect(run.take().last == .askPeers())
    }

    @Test func peerCountsAsAReaderForThreeSeconds() {
        var run = Run(.notOffered(isLeased: true), Self.answer())
        run.handle(.storeRefused)
        run.handle(.peerAsked)
        run.handle(.readersChanged(count: 0))
        run.run(for: 2.9)
        #expect(run.take() == [.start(.plain)])
        run.run(for: 0.2)
        run.end(.plain, .stopped)
        #expect(run.take() == [.stop(.plain), .close(.unwanted), .giveUp(.unwanted)])
    }

    @Test func unexpectedEventFailsTheDownload() {
        var run = Run(Self.peers())
        run.handle(.dropped)
        #expect(run.take().last == .giveUp(.unexpected(.dropped, state: "receiving")))
    }

    // MARK: deltas

    @Test func failedDeltaOfAServerIsContinuedWithPlainBytes() {
        var run = Run(.notOffered(isLeased: true), Self.answer(.alone))
        #expect(run.take() == [.start(.delta)])
        run.end(.delta, .exhausted, at: 1000)
        #expect(run.take() == [.steerDelta(.abandon), .start(.plain)])
        run.end(.plain, .exhausted, at: Self.size)
        #expect(run.take() == [.close(.exhausted), .finish(size: Self.size)])
    }

    @Test(arguments: [true, false]) func rateOfTheLinkChoosesBetweenDeltaAndPlainBytes(isSlow: Bool) {
        var run = Run(.notOffered(isLeased: true), Self.answer(.paced))
        run.measured.delta = Self.delta(linkRate: nil)
        run.run(for: 0.05)
        #expect(run.take() == [.start(.plain), .start(.delta)])
        run.measured.delta = Self.delta(linkRate: isSlow ? 1e6 : 100e6)
        run.run(for: 0.05)
        #expect(
            run.take()
                == (isSlow
                    ? [.steerDelta(.request), .stop(.plain)] : [.steerDelta(.abandon), .stop(.delta)]))
    }

    @Test func anotherZoneIsAskedForADeltaBeforeItsPieces() {
        var run = Run(Self.peers { $0.mayRebuild = true })
        #expect(run.take() == [.start(.negotiation)])
        run.end(.negotiation, .exhausted)
        #expect(run.take() == [.start(.plain)])
    }

    @Test func interruptedDeltaOfAPeerIsResumedForTwentySeconds() {
        var run = Run(Self.peers { $0.mayRebuild = true })
        run.measured.savesBytes = true
        run.measured.delta = Self.delta(linkRate: nil, isPaced: false)
        run.end(.negotiation, .deltaOffered(isDoubtful: false))
        run.run(for: 1)
        #expect(run.take() == [.start(.negotiation), .start(.delta), .steerDelta(.request)])
        run.end(.delta, .failed(Self.cut))
        run.run(for: 20)
        #expect(run.take() == [.steerDelta(.continueAlone), .start(.delta)])
        run.end(.delta, .failed(Self.cut))
        #expect(run.take() == [.close(.peersFailed(isBusy: false)), .askPeers()])
    }

    @Test(arguments: [(1e6, true), (10e6, false)]) func onlyASlowNeighborIsAskedForADelta(
        rate: Double, asks: Bool
    ) {
        var run = Run(
            Self.peers { peers in
                peers.isRemote = false
                peers.estimate = SourceEstimate(.server("peer"), .neighbor)
                peers.rivals = []
                peers.mayRebuild = true
            })
        run.run(for: 2, rate: rate)
        #expect(run.take() == [.start(.plain)] + (asks ? [.start(.negotiation)] : []))
    }
}
