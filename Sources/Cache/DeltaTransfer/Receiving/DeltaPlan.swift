import PeerExchange
import PullThrough

/// Decides whether one blob arrives as a delta, and counts the reason once if it does not. `LayerFetch` reports the
/// events and performs the effects. An event that arrives too late for its phase is ignored.
struct DeltaPlan: Sendable {
    enum Phase: Equatable {
        case undecided
        /// Plain bytes measure the link before a delta is requested.
        case measuring
        /// Plain bytes may arrive while the sender is asked for a delta.
        case requesting
        case delta(isPrivate: Bool)
        /// The reason is counted once the first bytes arrive; nil after that, and for a blob that is not a layer.
        case whole(WholeLayerReason?)
    }

    enum Event: Sendable {
        /// The plain layer may be faster than its delta. Unlikely bases are from other repositories, and seldom help.
        case pace(size: Int64, hasOnlyUnlikelyBases: Bool)
        case wantDelta
        /// The sender has agreed to send a delta.
        case accepted(isPrivate: Bool)
        /// There is no delta. The reason is nil for a blob that is not a layer.
        case declined(WholeLayerReason?)
        /// The sender has no base, and the receiver looks for chunks.
        case seeksChunks
        /// The sender is late, so plain bytes arrive until bases are chosen.
        case doubted(size: Int64)
        case basesChosen
        /// The client has waited as long as it can for the choice among unlikely bases.
        case waitedForBases
        /// The transfer was interrupted, perhaps because the sender does not have the plain bytes yet.
        case interrupted
        /// The layer's readers were admitted with the visibility of a plain response.
        case openedPlain(isPrivate: Bool)
        case receivedPlain(count: Int64, at: ContinuousClock.Instant)
        case receivedRebuilt(at: ContinuousClock.Instant)
        /// The delta has yielded the layer's last byte, and has been counted.
        case completed(SourceMeter.Reduction)
        /// The sender is unreachable, and another one may continue the delta.
        case changeSender
        case deltaFailed(WholeLayerReason)
        /// The rest is fetched whole. The reason applies unless there is an earlier one.
        case abandon(WholeLayerReason)
        /// The delta has supplied all that it will, and peers send any rest.
        case filled
        /// The transfer from peers was canceled, as when a server is much faster.
        case outpaced
        /// The delta is wanted from slow neighbors. Their plain bytes do not count as a whole layer.
        case askedNeighbors
        /// The transfer from neighbors has ended, and a source outside the zone decides anew.
        case leftNeighbors
        case ended
    }

    enum Effect: Equatable {
        case request, cancelRequest, startDownload, stopDownload
        /// Fetch this layer whole for a while.
        case rememberFailure
        case count(WholeLayerReason)
    }

    /// While no rebuilt bytes are ready, a few bytes of the layer itself are fetched at this interval. They keep clients
    /// and waiting peers from timing out, so a background transfer fetches none.
    static let keepAliveInterval = Duration.seconds(4)
    private static let keepAliveSize: Int64 = 256

    private(set) var phase = Phase.undecided
    /// The size of the layer, if a `Pacer` chooses between the delta and plain bytes.
    private(set) var pacedSize: Int64?
    /// Whether the layer's readers were admitted before the sender replied, and as to a public layer.
    private(set) var isServedAsPublic = false
    private(set) var plainBytes: Int64 = 0
    private(set) var isFromNeighbors = false
    private(set) var seeksChunks = false
    private(set) var reduction: SourceMeter.Reduction?
    private var hasOnlyUnlikelyBases = false
    private var isOutpaced = false
    private var lastDelivery: ContinuousClock.Instant

    init(now: ContinuousClock.Instant) { lastDelivery = now }

    /// Whether a delta supplies the bytes, or is about to.
    var isRebuilding: Bool {
        switch phase {
        case .undecided, .whole: false
        case .measuring, .requesting, .delta: true
        }
    }

    private var isComplete: Bool { reduction != nil }

    /// Whether there is probably no base, and that is not settled yet.
    var isDoubtful: Bool { hasOnlyUnlikelyBases && isRebuilding }

    @discardableResult
    mutating func handle(_ event: Event) -> [Effect] {
        switch (phase, event) {
        case (.undecided, .pace(let size, let areUnlikely)):
            phase = .measuring
            pacedSize = size
            hasOnlyUnlikelyBases = areUnlikely
        case (.measuring, .wantDelta):
            phase = .requesting
            return [.request]
        case (.undecided, .accepted(let isPrivate)), (.requesting, .accepted(let isPrivate)):
            // Bytes of a private base must not reach the readers of a public layer.
            if isPrivate, isServedAsPublic { return finish(counting: .failed) }
            phase = .delta(isPrivate: isPrivate)
            return [.startDownload]
        case (.undecided, .declined(let reason)), (.requesting, .declined(let reason)): phase = .whole(reason)
        case (.delta, .seeksChunks): seeksChunks = true
        case (.delta, .doubted(let size)): (pacedSize, hasOnlyUnlikelyBases) = (size, true)
        case (.delta, .basesChosen): hasOnlyUnlikelyBases = false
        case (_, .waitedForBases) where !isDoubtful: pacedSize = nil
        case (_, .interrupted) where !isDoubtful: pacedSize = nil
        case (_, .openedPlain(let isPrivate)):
            isServedAsPublic = !isPrivate
            if isServedAsPublic, phase == .delta(isPrivate: true) { return finish(counting: .failed) }
        case (_, .receivedPlain(let count, let now)):
            plainBytes += count
            lastDelivery = now
        case (_, .receivedRebuilt(let now)): lastDelivery = now
        case (.delta, .completed(let result)): reduction = result
        case (.delta, .changeSender) where !isComplete && pacedSize == nil:
            phase = .undecided
            return [.stopDownload]
        case (.delta, .deltaFailed(let reason)):
            return (reason == .failed ? [.rememberFailure] : []) + finish(counting: reason)
        case (.whole(let reason), .abandon), (.whole(let reason), .filled): return finish(counting: reason)
        case (_, .abandon(let reason)):
            return finish(counting: isComplete ? nil : isDoubtful ? .noBase : isOutpaced ? .fastLink : reason)
        case (_, .outpaced): isOutpaced = true
        case (.undecided, .askedNeighbors): isFromNeighbors = true
        case (_, .leftNeighbors) where isFromNeighbors:
            let (effects, result) = (finish(counting: nil), reduction)
            self = DeltaPlan(now: lastDelivery)
            reduction = result
            return effects
        case (_, .ended): return finish(counting: nil)
        default: break
        }
        return []
    }

    /// Returns the plain bytes to fetch if the reader has had none for too long. They never include the last byte.
    mutating func keepAlive(from offset: Int64, size: Int64, now: ContinuousClock.Instant) -> Range<Int64>? {
        guard now - lastDelivery >= Self.keepAliveInterval else { return nil }
        lastDelivery = now
        return offset + Self.keepAliveSize < size ? offset..<offset + Self.keepAliveSize : nil
    }

    private mutating func finish(counting reason: WholeLayerReason?) -> [Effect] {
        var effects: [Effect] =
            switch phase {
            case .requesting: [.cancelRequest]
            case .delta: [.stopDownload]
            case .undecided, .measuring, .whole: []
            }
        if let reason, !isFromNeighbors { effects.append(.count(reason)) }
        phase = .whole(nil)
        return effects
    }
}
