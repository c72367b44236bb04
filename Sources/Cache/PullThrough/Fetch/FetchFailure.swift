import ChunkStore
import Upstream

/// The reason why `FetchCoordinator` could not provide a body. The handler chooses the HTTP status.
public enum FetchFailure: Error, Sendable, Equatable, CustomStringConvertible {
    case upstream(UpstreamFailure)
    /// Upstream failed, and the named peers have the content, but their statements are not sufficient.
    case unvouched(UpstreamFailure, holders: UntrustedHolders)
    /// Upstream failed, and the peers that have the content were busy.
    case holdersBusy(UpstreamFailure)
    /// The bytes did not match their name and were discarded.
    case mismatch(String)
    /// Two sources sent different bytes, and continuing would have mixed them.
    case bytesDiffer(first: String, second: String, at: Int64)
    /// The store failed for a reason other than lack of space.
    case store(String)
    /// The node has reached its open file limit. Cached content will be readable again shortly.
    case tooManyFiles(String)
    /// The content is not cached, and the request forbids fetching from upstream.
    case notCached
    case cancelled

    public var description: String {
        switch self {
        case .upstream(let failure): failure.description
        case .unvouched(let failure, let holders):
            "\(failure); \(holders)"
        case .holdersBusy(let failure): "the peers that have the content are busy, and \(failure)"
        case .mismatch(let what): what
        case .bytesDiffer(let first, let second, let at):
            "\(first) stopped after \(at) bytes, and the download cannot resume from \(second), whose content differs"
        case .store(let what): "the store failed: \(what)"
        case .tooManyFiles(let what): "the node is busy: \(what)"
        case .notCached: "not cached, and the request forbids fetching from upstream"
        case .cancelled: "the transfer was canceled: no client is waiting for it"
        }
    }

    package init(_ error: any Error) {
        switch error {
        case let failure as FetchFailure: self = failure
        case let failure as UpstreamFailure: self = failure == .cancelled ? .cancelled : .upstream(failure)
        case is CancellationError: self = .cancelled
        case StoreError.digestMismatch: self = .mismatch("\(error)")
        case StoreError.file(let cause) where cause.isTooManyOpen: self = .tooManyFiles("\(cause)")
        default: self = .store("\(error)")
        }
    }
}

extension FetchFailure {
    /// Whether the bytes received before the failure are still usable. A response that is not the body does
    /// not invalidate them.
    var leavesGoodBytes: Bool {
        switch self {
        case .upstream(.tooLong): false
        case .upstream, .unvouched, .holdersBusy, .tooManyFiles, .cancelled: true
        case .mismatch, .bytesDiffer, .store, .notCached: false
        }
    }
}

extension UpstreamFailure {
    /// The `Retry-After` delay of a 429, if it is short enough to keep a reader waiting (at most 5 s).
    var requestedTimeout: Duration? {
        guard case .refused(let refusal) = self, refusal.status == 429,
            let seconds = refusal.retryAfter.flatMap({ Int64($0) }), (0...5).contains(seconds)
        else { return nil }
        return .seconds(seconds)
    }

    /// Returns the delay before a retry: `pause`, or the delay that the failure specifies if that is longer.
    func wait(atLeast pause: Duration) -> Duration {
        if case .backingOff(_, let retryIn, _, _) = self { return max(pause, retryIn) }
        return max(pause, requestedTimeout ?? .zero)
    }

    /// Whether this is a transient error from a reachable server, as opposed to an unreachable server.
    package var isHiccup: Bool {
        switch self {
        // The clients of a client node fall back to the upstream sooner than a retry succeeds.
        case .refused where isOfSite: false
        // A node that forwards an error has already retried.
        case .refused(let refusal) where refusal.reportsOutage: false
        case .refused(let refusal): refusal.status >= 500 && !refusal.isSecondHand || requestedTimeout != nil
        case .cutShort: true
        default: false
        }
    }

    /// Whether the same request may succeed shortly.
    var isPassing: Bool {
        switch self {
        case .unreachable, .timeout, .cutShort: true
        case .backingOff(_, let retryIn, _, _): retryIn <= .seconds(5)
        case .refused: isHiccup
        case .tooLong, .unusable, .unable, .cancelled: false
        }
    }
}
