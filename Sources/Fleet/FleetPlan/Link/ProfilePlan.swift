import FleetProblems
import Problems
import Support

/// Decides when an enrolled node downloads and applies its profile.
///
/// The node checks the profile after each offer of a hash, which the head office makes in every reply. While a session
/// lasts, its offer counts again in each interval. Without offers, the node looks for a remedy for the outage.
struct ProfilePlan: Sendable {
    private enum State: Sendable {
        /// No check starts before this time.
        case idle(until: ContinuousClock.Instant)
        case running(ProfileOperation, wasOffered: Bool)
    }

    private enum Offer: Sendable {
        case hash([UInt8])
        /// The request for the profile returns the node's receipt to a head office that has lost its record.
        case refusal
    }

    /// The hash of the saved profile, if that needed no reload because at most its receipt had changed.
    private(set) var savedHash: [UInt8]?
    private(set) var problem: Problem?
    private var state: State
    private var offer: Offer?
    private var lastOffer: (hash: [UInt8], at: ContinuousClock.Instant)?
    /// The hashes can differ for good, for example if the head office runs a later release.
    private var backoff = Backoff(initial: .milliseconds(250), maximum: .seconds(300))
    /// Nil unless a report has failed to reach the head office since the last offer.
    private var bypass: ProxyBypass?
    private var hasVerificationFailed = false
    private var hasDownloaded = false

    init(at now: ContinuousClock.Instant) { state = .idle(until: now) }

    var hasHadOffer: Bool { lastOffer != nil }

    mutating func noteOffer(_ hash: [UInt8], at now: ContinuousClock.Instant) {
        offer = .hash(hash)
        lastOffer = (hash, now)
        bypass = nil
    }

    mutating func noteRefusal() { offer = offer ?? .refusal }

    mutating func noteOutage() { bypass = bypass ?? ProxyBypass() }

    mutating func noteVerificationFailure() { hasVerificationFailed = true }

    /// - Parameter isOfferStanding: whether an uplink that has made an offer has not failed since.
    mutating func advance(isOfferStanding: Bool, _ step: inout LinkStep) {
        guard let profile = step.view.profile, case .idle(let earliest) = state else { return }
        let interval = step.view.interval
        if isOfferStanding, let lastOffer, step.hasReached(lastOffer.at + repetitionPause(interval: interval))
        {
            noteOffer(lastOffer.hash, at: step.now)
        }
        guard step.hasReached(earliest) else { return }
        if let offer = offer.take() { return check(offer, against: profile, &step) }

        let timeout = max(.seconds(2), interval * 4)
        guard step.hasReached(earliest + timeout) else { return }
        let bypassesProxy = bypass?.isDue(every: timeout, at: step.now) ?? false
        hasVerificationFailed = false
        start(bypassesProxy ? .downloadWithoutProxy : .checkAuthority, wasOffered: false, &step)
    }

    mutating func take(_ result: ProfileResult, _ step: inout LinkStep) {
        guard case .running(let operation, let wasOffered) = state else { return }
        switch result {
        case .needsReload:
            savedHash = nil
            hasDownloaded = true
            return start(.apply, wasOffered: wasOffered, &step)
        case .saved(let hash):
            savedHash = hash
            hasDownloaded = true
        case .applied:
            step.add(.log(.notice, "applied the site's new profile"))
        case .unchanged, .failed:
            break
        }
        if operation == .downloadWithoutProxy { return start(.checkAuthority, wasOffered: false, &step) }
        problem = nil
        if case .failed(let reason) = result { problem = Problem(.profileNotApplied, ["reason": reason]) }
        finishCheck(wasOffered: wasOffered, &step)
    }

    /// A failed download is repeated sooner at first, because an interval may last for hours.
    private func repetitionPause(interval: Duration) -> Duration {
        guard problem != nil else { return interval }
        return Backoff(initial: .seconds(1), maximum: interval).delay(doublings: backoff.failures)
    }

    private mutating func check(_ offer: Offer, against profile: ProfileView, _ step: inout LinkStep) {
        let isUnverified = exchange(&hasVerificationFailed, with: false)
        guard isCurrent(profile, for: offer) else { return start(.download, wasOffered: true, &step) }
        // Reports can continue over their open connection while every new one fails verification.
        if isUnverified { return start(.checkAuthority, wasOffered: true, &step) }
        backoff.reset()
        problem = nil
        finishCheck(wasOffered: true, &step)
    }

    private func isCurrent(_ profile: ProfileView, for offer: Offer) -> Bool {
        // A removal does not change the hash, so only a download shows that it was undone.
        guard case .hash(let hash) = offer, !profile.isRemoved else { return false }
        if profile.lacksUnhashedFields, !hasDownloaded { return false }
        return hash == (savedHash ?? profile.hash) || hash == profile.baseHash
    }

    private mutating func start(_ operation: ProfileOperation, wasOffered: Bool, _ step: inout LinkStep) {
        state = .running(operation, wasOffered: wasOffered)
        step.add(.profile(operation))
    }

    private mutating func finishCheck(wasOffered: Bool, _ step: inout LinkStep) {
        state = .idle(until: step.now + (wasOffered ? backoff.next() : .zero))
        step.add(.checkCertificate)
    }
}
