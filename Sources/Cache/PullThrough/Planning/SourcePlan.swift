import Upstream

/// A state machine that chooses the source for the next bytes of a body, and the delay before all sources are
/// retried. It takes the outcome of the last request and returns the next request.
///
/// - Any source may resume a digest-named body at the current offset, because the digest detects bad data.
///   Any other body may be resumed only with the same bytes: from the same source under the same strong
///   validator, or from a source whose bytes from offset 0 equal those received. A source that is a node can
///   confirm that itself.
/// - The next source is tried when the list permits it: after "not found", or after any failure (`Fallback`).
/// - If a reader has received bytes and would be aborted, unreachable sources are retried for minutes. A
///   reader without bytes gets an error quickly, unless it is in the middle of an image pull and no source
///   responds at all, which may be a WAN outage. A body that is not digest-named is waited for only if the same bytes
///   can be requested again.
/// - Failures are bounded by progress, not by time: too many failures without enough new bytes end the
///   transfer.
package struct SourcePlan: Sendable {
    package typealias Instant = ContinuousClock.Instant

    package struct Attempt: Sendable, Equatable {
        package var source: Int
        /// The first byte to request. If it is 0 after bytes have been received, the response is compared
        /// with them.
        package var from: Int64 = 0
        /// The exclusive end; nil for the end of the body.
        package var to: Int64?
        /// If set, the range is accepted only if the resource still has this strong validator.
        package var validator: String?
        /// If true, the range is accepted only if the source confirms that its body starts with the received
        /// bytes (`BodyPrefix`).
        package var comparesBeginning = false

        package init(_ source: Int, from: Int64 = 0, to: Int64? = nil, validator: String? = nil) {
            (self.source, self.from, self.to, self.validator) = (source, from, to, validator)
        }
    }

    package enum Step: Sendable, Equatable {
        case ask(Attempt)
        case wait(Duration)
        case giveUp(UpstreamFailure)
    }

    /// The maximum number of consecutive failures without enough progress.
    package static let failuresAtMost = 24
    /// The progress, in bytes, that resets the failure budget; it may span any number of failures. Data in
    /// transit is partly lost when a connection breaks, so a response may gain much less than was sent.
    package static let worthwhile: Int64 = 64 << 10
    /// The longest backoff that is waited out while no reader has bytes. It covers the first backoff after an
    /// outage; later ones are longer.
    private static let shortBackoff = Duration.milliseconds(1500)

    /// For each source, whether the next source may be tried after any failure.
    private let fallsBack: [Bool]
    private let isDigestNamed: Bool
    /// Whether the client that waits for the first byte is in the middle of an image pull, which has no other
    /// source for the layer.
    private let isOfPull: Bool
    private let policy: TransferPolicy

    /// The source that sent the last bytes, and its strong validator for them.
    package private(set) var current: Int?
    package private(set) var validator: String?
    /// The sources that are nodes, which can confirm that a body starts with the received bytes.
    package var nodes: Set<Int> = []
    /// Whether readers have been admitted to the body.
    package var hasReaders = false
    /// Whether sources must resume at the current offset, because the received bytes are not available for
    /// comparison.
    package var onlyContinues = false

    /// The end of the bytes that are withheld until more arrive. They count as progress.
    package var heldBack: Int64 = 0

    /// The attempts to make before the next pause.
    private var round: [Attempt] = []
    /// The offset reached when the round was planned.
    private var plannedAt: Int64?
    private var asked: Int?
    /// The failure of the last request.
    private var last: UpstreamFailure?
    /// The failure to report if the plan gives up.
    private var failure: UpstreamFailure?
    /// A source whose bytes differ from those received.
    package private(set) var differing: Int?

    private var pauses: ArraySlice<Duration>
    private var outages = 0
    /// The start of the current period of insufficient progress, and the offset at that time.
    private var drought: (since: Instant, offset: Int64)?
    /// The failure of the last round, if all sources were unreachable and the plan waits for them.
    private(set) var outage: UpstreamFailure?
    package var isOutage: Bool { outage != nil }
    /// The deadline for retrying unreachable sources while no reader has bytes.
    private var deadline: Instant?
    private var failuresLeft = Self.failuresAtMost
    /// The offset at which the failure budget was last reset, and the number of bytes reread since then.
    private var grantedAt: Int64 = 0
    private var repeated: Int64 = 0

    package init(
        fallsBack: [Bool], isDigestNamed: Bool, isOfPull: Bool = false,
        policy: TransferPolicy = TransferPolicy()
    ) {
        (self.fallsBack, self.isDigestNamed, self.policy) = (fallsBack, isDigestNamed, policy)
        self.isOfPull = isOfPull
        pauses = policy.retryPauses[...]
    }

    /// Records that the last source tried is sending the requested bytes.
    package mutating func gives(validator: String?) {
        // The first source is retried even if it fails before its first byte.
        if current == nil { plannedAt = nil }
        (current, self.validator) = (asked, validator)
        (failure, differing) = (nil, nil)
    }

    /// Records that the last source tried refused the request, or that its response was cut short.
    package mutating func failed(_ new: UpstreamFailure) {
        last = new
        // Retries of an unreachable source are bounded by time, not by count.
        if hasReaders, !new.isNobodyThere { failuresLeft = max(0, failuresLeft - 1) }
        guard let old = failure else {
            failure = new
            return
        }
        // While a reader waits for the rest, a temporary failure takes precedence over a source that lacks
        // the body.
        if hasReaders ? new.isPassing || !old.isPassing : new.tellsMore(than: old) { failure = new }
    }

    /// Records that the last source tried has different bytes.
    package mutating func differs() {
        last = nil
        failuresLeft = max(0, failuresLeft - 1)
        differing = asked
        // Waiting will not bring the earlier bytes back.
        guard let asked, asked == current else { return }
        validator = nil
        nodes.remove(asked)
    }

    /// Records that `count` received bytes were read again. For a source that always starts at byte 0,
    /// progress must keep up with this; otherwise the body would be reread every time the connection breaks.
    package mutating func reread(_ count: Int64) { repeated += count }

    /// Records that the response was closed early by this node, so the same source is tried next.
    package mutating func relinquish() { plannedAt = nil }

    /// Returns whether a range with `validator` belongs to the body received so far. A server that ignores
    /// `If-Range` returns a range of its current content.
    package func accepts(_ validator: String?) -> Bool {
        isDigestNamed || self.validator == nil || validator == nil || validator == self.validator
    }

    /// Returns a plan for a separate range request, or nil if a range cannot be fetched safely.
    package func forPart() -> SourcePlan? {
        guard current != nil, isDigestNamed || validator != nil else { return nil }
        var plan = SourcePlan(fallsBack: fallsBack, isDigestNamed: isDigestNamed, policy: policy)
        (plan.current, plan.validator) = (current, validator)
        (plan.hasReaders, plan.onlyContinues) = (true, true)
        return plan
    }

    /// - Parameter offset: the end of the bytes received so far.
    package mutating func next(from offset: Int64, now: Instant) -> Step {
        deadline = deadline ?? now + policy.outageTimeout
        let reached = max(offset, heldBack)
        if drought.map({ reached - $0.offset >= Self.worthwhile }) ?? true { drought = (now, reached) }
        if reached > plannedAt ?? -1 { planRound(from: offset, reached) }
        if let ask = nextAttempt() { return .ask(ask) }
        guard let pause = pause(now: now) else {
            return .giveUp(failure ?? .unreachable(upstream: "upstream", reason: "no upstream is configured"))
        }
        round = candidates(from: offset, isFirst: false)
        (asked, last) = (nil, nil)
        if !hasReaders { failure = nil }
        return .wait(pause)
    }

    private mutating func planRound(from offset: Int64, _ reached: Int64) {
        if reached - grantedAt >= max(Self.worthwhile, repeated / 8) {
            failuresLeft = Self.failuresAtMost
            (grantedAt, repeated) = (reached, 0)
        }
        plannedAt = reached
        pauses = policy.retryPauses[...]
        round = candidates(from: offset, isFirst: true)
    }

    /// Returns the attempts of a round: first the source that sent the last bytes, then the others.
    /// - Parameter isFirst: whether this is the first round, before any pause.
    private func candidates(from offset: Int64, isFirst: Bool) -> [Attempt] {
        let count = fallsBack.count
        if isDigestNamed { return (0..<count).map { Attempt(((current ?? 0) + $0) % count, from: offset) } }
        let same = current.flatMap { resumeAttempt(at: $0, from: offset) }
        let mayBegin = (isFirst || current == nil) && !(onlyContinues && offset > 0)
        let others = mayBegin ? ((current ?? 0)..<count).map { Attempt($0) } : []
        return (same.map { [$0] } ?? []) + others
    }

    /// Returns the attempt that resumes at the source that sent the last bytes, or nil if the response could
    /// belong to a different body.
    private func resumeAttempt(at current: Int, from offset: Int64) -> Attempt? {
        if let validator { return Attempt(current, from: offset, validator: validator) }
        guard offset > 0, nodes.contains(current) else { return nil }
        var attempt = Attempt(current, from: offset)
        attempt.comparesBeginning = true
        return attempt
    }

    /// Whether the source that sent the last bytes can resume the body.
    private var canGoOn: Bool {
        isDigestNamed || validator != nil || current.map(nodes.contains) ?? false
    }

    private mutating func nextAttempt() -> Attempt? {
        guard failuresLeft > 0, let next = round.first else { return nil }
        if let asked, next.source != asked, !isDigestNamed {
            guard last?.permitsNext(fallsBack[asked]) ?? fallsBack[asked] else { return nil }
        }
        asked = next.source
        return round.removeFirst()
    }

    /// Returns the pause before all sources are retried, or nil if retrying is pointless.
    private mutating func pause(now: Instant) -> Duration? {
        outage = nil
        guard failuresLeft > 0, let failure else { return nil }
        if waitsForRecovery(failure, now), let longest = policy.retryPauses.last {
            outage = failure
            return failure.wait(atLeast: pauses.popFirst() ?? longest)
        }
        guard canGoOn else { return nil }
        if hasReaders || failure.isHiccup {
            return failure.isPassing ? pauses.popFirst().map { failure.wait(atLeast: $0) } : nil
        }
        // The failure may be a single broken connection, which still puts the upstream into backoff for a
        // second. Wait out that second once. An upstream that is really down is not waited for: its backoff
        // is long, or a second connection fails too.
        outages += 1
        let pause: Duration
        switch failure {
        case .unreachable where outages == 1: pause = .zero
        // While a probe is in flight or has just failed, the reported backoff is an estimate. An immediate
        // retry sends no request and returns the actual value.
        case .backingOff(_, let rest, _, _) where rest <= Self.shortBackoff && outages <= 3:
            pause = outages == 2 ? rest : .zero
        default: return nil
        }
        return deadline.map { now + pause <= $0 } ?? true ? pause : nil
    }

    /// Returns whether to wait for unreachable sources to recover.
    private func waitsForRecovery(_ failure: UpstreamFailure, _ now: Instant) -> Bool {
        guard let drought, now - drought.since < policy.retryWindow else { return false }
        if hasReaders { return failure.isNobodyThere && canGoOn }
        // Once an outage has lasted long, new requests do not wait for it to end.
        return isOfPull && failure.silence.map { $0 < policy.retryWindow } ?? false
    }
}
