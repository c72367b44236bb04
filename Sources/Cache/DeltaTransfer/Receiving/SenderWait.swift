import PullThrough

/// Decides how long a receiver waits for a sender that has no new bytes of a delta. While no client waits, a busy sender
/// never makes it fetch the whole layer.
struct SenderWait: Sendable {
    enum Step: Equatable {
        case ask(after: Duration)
        case giveUp(WholeLayerReason)
    }

    /// How long a sender that works on the delta may make no progress.
    private static let stallLimit = Duration.seconds(3600)
    private static let shortestBackoff = Duration.seconds(2)
    private static let longestBackoff = Duration.seconds(60)

    private let target: TargetLayer
    /// Whether bytes matter more than a client's time.
    private let isLinkLimited: Bool
    private var lastProgress: ContinuousClock.Instant
    /// Since when a client has been waiting for a delta that has not begun.
    private var clientSince: ContinuousClock.Instant?
    private var backoff = SenderWait.shortestBackoff

    init(for target: TargetLayer, isLinkLimited: Bool, now: ContinuousClock.Instant) {
        self.target = target
        self.isLinkLimited = isLinkLimited
        lastProgress = now
    }

    mutating func recordProgress(at now: ContinuousClock.Instant) {
        self = SenderWait(for: target, isLinkLimited: isLinkLimited, now: now)
    }

    /// - Parameter status: a reply without new bytes.
    mutating func next(after status: DeltaStatus, demand: DownloadDemand, now: ContinuousClock.Instant)
        -> Step
    {
        var isQueued = false
        switch status {
        case .refused(.busy) where demand != .client:
            lastProgress = now
            defer { backoff = min(backoff * 2, Self.longestBackoff) }
            return .ask(after: backoff)
        case .refused(let reason): return .giveUp(reason)
        case .queued:
            isQueued = true
            lastProgress = now
        case .fetching, .available, .summary: break
        }
        guard demand == .client, !isLinkLimited, isQueued || target.isSmall else {
            clientSince = nil
            return now - lastProgress < Self.stallLimit ? .ask(after: .zero) : .giveUp(.busy)
        }
        let since = clientSince ?? now
        clientSince = since
        return now - since < clientLimit ? .ask(after: .zero) : .giveUp(isQueued ? .busy : .small)
    }

    /// A small layer is worth one more request. A large one is worth 30 s, and half of the time that the layer itself
    /// would take at 10 Mbit/s.
    private var clientLimit: Duration { .seconds(target.isSmall ? 1 : 30 + target.size / 2_500_000) }
}
