import PullThrough
import Testing
import Upstream

/// Whom the next bytes of a body are asked of.
@Suite struct SourcePlanTests {
    private static let cut = UpstreamFailure.cutShort(upstream: "a", received: 1, expected: 9)
    private static let unreachable = UpstreamFailure.unreachable(upstream: "a", reason: "refused")
    private static let timedOut = UpstreamFailure.timeout(
        upstream: "a", phase: .connecting, after: .seconds(5))
    private let now = ContinuousClock.now

    private static func refused(_ status: Int) -> UpstreamFailure {
        .refused(UpstreamErrorResponse(upstream: "a", status: status))
    }

    /// A plan whose source `index` gave bytes that somebody reads.
    private func reading(
        _ fallsBack: [Bool], isDigestNamed: Bool = false, at index: Int = 0, validator: String? = nil,
        pauses: [Duration] = []
    ) -> SourcePlan {
        var policy = TransferPolicy()
        policy.retryPauses = pauses
        var plan = SourcePlan(fallsBack: fallsBack, isDigestNamed: isDigestNamed, policy: policy)
        for _ in 0..<index {
            _ = plan.next(from: 0, now: now)
            plan.failed(Self.unreachable)
        }
        _ = plan.next(from: 0, now: now)
        plan.gives(validator: validator)
        plan.hasReaders = true
        return plan
    }

    /// What is asked when every request fails, `offset` bytes being there.
    private func asks(_ plan: SourcePlan, from offset: Int64, _ failure: UpstreamFailure = cut) -> [SourcePlan
        .Attempt]
    {
        var (plan, asks) = (plan, [SourcePlan.Attempt]())
        plan.failed(failure)
        while case .ask(let ask) = plan.next(from: offset, now: now) {
            asks.append(ask)
            plan.failed(failure)
        }
        return asks
    }

    @Test func prefersSameSourceWithStrongValidator() {
        let plan = reading([true, true, false], validator: "\"v\"")
        #expect(
            asks(plan, from: 10) == [.init(0, from: 10, validator: "\"v\""), .init(0), .init(1), .init(2)])
    }

    @Test func resumingWithoutValidatorRequiresIdenticalPrefix() {
        #expect(asks(reading([true, false]), from: 10) == [.init(0), .init(1)])
    }

    @Test func retriesNodeWithRemotePrefixComparison() {
        var plan = reading([false], pauses: [.seconds(1)])
        plan.nodes = [0]
        var rest = SourcePlan.Attempt(0, from: 10)
        rest.comparesBeginning = true
        #expect(asks(plan, from: 10) == [rest, .init(0)])
        plan.failed(Self.unreachable)
        for _ in 0..<2 {
            _ = plan.next(from: 10, now: now)
            plan.failed(Self.unreachable)
        }
        #expect(plan.next(from: 10, now: now) == .wait(.seconds(1)))
        #expect(plan.next(from: 10, now: now) == .ask(rest))
        plan.differs()
        #expect(plan.next(from: 10, now: now) == .giveUp(Self.unreachable))
    }

    @Test func withheldBytesCountAsProgress() {
        var plan = reading([false], isDigestNamed: true, pauses: [])
        for gained in 1...100 as ClosedRange<Int64> {
            plan.heldBack = gained * SourcePlan.worthwhile
            plan.failed(Self.cut)
            #expect(plan.next(from: 0, now: now) == .ask(.init(0)))
        }
    }

    @Test func commaSeparatorFallsBackOnlyOnNotFound() {
        let plan = reading([false, false])
        #expect(asks(plan, from: 10) == [.init(0)])
        #expect(asks(plan, from: 10, Self.refused(404)) == [.init(0), .init(1)])
    }

    @Test func resumesContentAddressedBodyFromAnySource() {
        let plan = reading([true, true, false], isDigestNamed: true, at: 1, validator: "\"v\"")
        #expect(asks(plan, from: 10) == [.init(1, from: 10), .init(2, from: 10), .init(0, from: 10)])
    }

    @Test func rangeFetchRequiresValidatorOrDigest() throws {
        #expect(reading([true, false]).forPart() == nil)
        let part = try #require(reading([true, false], validator: "\"v\"").forPart())
        #expect(asks(part, from: 70) == [.init(0, from: 70, validator: "\"v\"")])
        let layer = try #require(reading([true, false], isDigestNamed: true).forPart())
        #expect(asks(layer, from: 70) == [.init(0, from: 70), .init(1, from: 70)])
    }

    @Test func treatsChangedValidatorAsDifferentContent() {
        let plan = reading([false], validator: "\"v\"")
        #expect(plan.accepts("\"v\"") && plan.accepts(nil) && !plan.accepts("\"w\""))
        #expect(reading([false], isDigestNamed: true, validator: "\"v\"").accepts("\"w\""))
    }

    // MARK: waiting

    @Test func resumingAfterPauseRequiresIdenticalBytes() {
        var plan = reading([true, false], validator: "\"v\"", pauses: [.seconds(1)])
        plan.failed(Self.cut)
        for _ in 0..<3 {
            _ = plan.next(from: 10, now: now)
            plan.failed(Self.unreachable)
        }
        #expect(plan.next(from: 10, now: now) == .wait(.seconds(1)))
        #expect(plan.next(from: 10, now: now) == .ask(.init(0, from: 10, validator: "\"v\"")))
        plan.failed(Self.cut)
        #expect(plan.next(from: 10, now: now) == .giveUp(Self.cut))
    }

    @Test func notFoundDoesNotMaskUnreachableSource() {
        var plan = reading([true, false], validator: "\"v\"", pauses: [.seconds(1)])
        plan.failed(Self.cut)
        for failure in [Self.unreachable, Self.unreachable, Self.refused(404)] {
            _ = plan.next(from: 10, now: now)
            plan.failed(failure)
        }
        #expect(plan.next(from: 10, now: now) == .wait(.seconds(1)))
    }

    @Test func doesNotWaitForSourceWithChangedContent() {
        var plan = reading([false], validator: "\"v\"", pauses: [.seconds(1)])
        plan.failed(Self.cut)
        _ = plan.next(from: 10, now: now)
        plan.differs()
        #expect(plan.next(from: 10, now: now) == .ask(.init(0)))
        plan.differs()
        #expect(plan.next(from: 10, now: now) == .giveUp(Self.cut) && plan.differing == 0)
    }

    /// Of a blob that nobody has bytes of yet: each failure of its only source, and the waits before it is asked again.
    @Test(
        arguments: [
            (Array(repeating: refused(503), count: 4), [300, 1000, 3000]),
            (Array(repeating: refused(404), count: 2), []),
            (Array(repeating: unreachable, count: 2), [0]),
            ([.timeout(upstream: "a", phase: .connecting, after: .seconds(5))], []),
            ([.backingOff(upstream: "a", retryIn: .seconds(15))], []),
            // A connection broke, and the breaker's first rest goes by.
            (
                [unreachable] + Array(repeating: .backingOff(upstream: "a", retryIn: .seconds(1)), count: 3),
                [0, 1000, 0]
            ),
        ] as [([UpstreamFailure], [Int64])])
    func unstartedDownloadDoesNotWaitForUnreachableSource(failures: [UpstreamFailure], waits: [Int64]) {
        var plan = SourcePlan(fallsBack: [true], isDigestNamed: true)
        var seen: [Duration] = []
        for failure in failures {
            while case .wait(let pause) = plan.next(from: 0, now: now) { seen.append(pause) }
            plan.failed(failure)
        }
        #expect(plan.next(from: 0, now: now) == .giveUp(failures[failures.count - 1]))
        #expect(seen == waits.map { .milliseconds($0) })
    }

    @Test func unstartedModuleDownloadFailsWithoutWaiting() {
        #expect(
            asks(SourcePlan(fallsBack: [true, false], isDigestNamed: false), from: 0, Self.refused(503)) == [
                .init(0), .init(1),
            ])
    }

    /// How long a plan waits in all when every request fails so.
    private func timeout(_ plan: SourcePlan, from offset: Int64, _ failure: UpstreamFailure) -> Duration {
        var (plan, waited) = (plan, Duration.zero)
        for _ in 0..<10_000 {
            switch plan.next(from: offset, now: now + waited) {
            case .ask: plan.failed(failure)
            case .wait(let pause): waited += pause
            case .giveUp: return waited
            }
        }
        return .seconds(Int64.max)
    }

    @Test(arguments: [unreachable, .backingOff(upstream: "a", retryIn: .seconds(2)), timedOut])
    func activeReaderWaitsMinutesForNetworkRecovery(failure: UpstreamFailure) {
        let bounds = Duration.seconds(240)..<Duration.seconds(250)
        let layer = reading([true], isDigestNamed: true, pauses: [.seconds(1), .seconds(3)])
        #expect(bounds.contains(timeout(layer, from: 10, failure)))
        let module = reading([false], validator: "\"v\"", pauses: [.seconds(1), .seconds(3)])
        #expect(bounds.contains(timeout(module, from: 10, failure)))
    }

    @Test func progressResetsRetryTimeout() {
        var plan = reading([true], isDigestNamed: true, pauses: [.seconds(1)])
        plan.failed(Self.unreachable)
        _ = plan.next(from: 10, now: now)
        plan.failed(Self.unreachable)
        let later = now + .seconds(239)
        #expect(plan.next(from: 10, now: later) == .wait(.seconds(1)))
        _ = plan.next(from: 10 + SourcePlan.worthwhile, now: later)
        plan.failed(Self.unreachable)
        #expect(plan.next(from: 10 + SourcePlan.worthwhile, now: later + .seconds(239)) == .wait(.seconds(1)))
    }

    /// Nobody has bytes of it yet.
    @Test(
        arguments: [
            (timedOut, 240), (.unreachable(upstream: "a", reason: "no route to host"), 240),
            (.backingOff(upstream: "a", retryIn: .seconds(2), silence: .seconds(20)), 240),
            // The outage has lasted, or somebody is there and refuses.
            (.backingOff(upstream: "a", retryIn: .seconds(2), silence: .seconds(240)), 0),
            (.backingOff(upstream: "a", retryIn: .seconds(2)), 0), (unreachable, 0), (refused(404), 0),
        ] as [(UpstreamFailure, Int64)])
    func pullInProgressWaitsThroughNetworkOutage(failure: UpstreamFailure, seconds: Int64) {
        let bounds = Duration.seconds(seconds)..<Duration.seconds(seconds + 5)
        let plan = SourcePlan(fallsBack: [true], isDigestNamed: true, isOfPull: true)
        #expect(bounds.contains(timeout(plan, from: 0, failure)))
    }

    @Test func givesUpNewModuleWhenNoSourceAcceptsConnections() {
        var plan = SourcePlan(fallsBack: [true, false], isDigestNamed: false)
        for source in 0...1 {
            #expect(plan.next(from: 0, now: now) == .ask(.init(source)))
            plan.failed(Self.timedOut)
        }
        #expect(plan.next(from: 0, now: now) == .giveUp(Self.timedOut))
    }

    // MARK: bounds

    @Test func retriesOnceAfterDisconnectBeforeFirstByte() {
        var plan = reading([false])
        plan.failed(Self.cut)
        #expect(plan.next(from: 0, now: now) == .ask(.init(0)))
        plan.gives(validator: nil)
        plan.failed(Self.cut)
        #expect(plan.next(from: 0, now: now) == .giveUp(Self.cut))
    }

    @Test func limitsRetriesWhenSourceDisconnectsAtSameOffset() {
        var plan = reading([true, false])
        plan.failed(Self.cut)
        #expect(plan.next(from: 10, now: now) == .ask(.init(0)))
        plan.gives(validator: nil)
        plan.failed(Self.cut)
        #expect(plan.next(from: 10, now: now) == .ask(.init(1)))
        plan.gives(validator: nil)
        plan.failed(Self.cut)
        #expect(plan.next(from: 11, now: now) == .ask(.init(1)))
    }

    /// How often a body breaks off that grows by `gain` bytes each time; nil = for ever.
    private func breaks(gain: Int64, isDigestNamed: Bool, rereads: Bool = false) -> Int? {
        var plan = reading([false], isDigestNamed: isDigestNamed, validator: "\"v\"")
        var offset: Int64 = 0
        for count in 1...10_000 {
            offset += gain
            plan.failed(Self.cut)
            guard case .ask = plan.next(from: offset, now: now) else { return count }
            if rereads { plan.reread(offset) }
            plan.gives(validator: "\"v\"")
        }
        return nil
    }

    @Test func abortsOnConstantDisconnectsButToleratesOccasionalOnes() {
        let enough = SourcePlan.worthwhile / Int64(SourcePlan.failuresAtMost) + 1
        #expect(breaks(gain: 1, isDigestNamed: false) == SourcePlan.failuresAtMost)
        #expect(breaks(gain: SourcePlan.worthwhile, isDigestNamed: true) == nil)
        #expect(breaks(gain: enough, isDigestNamed: true) == nil)
    }

    @Test func doesNotRereadBodyForLittleProgress() throws {
        let count = try #require(breaks(gain: SourcePlan.worthwhile, isDigestNamed: false, rereads: true))
        #expect(count < 1000)
    }
}
