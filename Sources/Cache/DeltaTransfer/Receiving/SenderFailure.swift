import PullThrough
import Upstream

/// What a failed request says about the sender of a delta.
enum SenderFailure {
    /// The link or the sender is down.
    case unreachable
    /// The sender is a node that cannot serve the request now.
    case unable
    /// The sender, or a proxy in front of it, responded with a temporary error.
    case overloaded
    /// The response shows that there are no deltas.
    case unsupported

    init(_ failure: UpstreamFailure) {
        self =
            switch failure {
            case .unreachable, .timeout, .backingOff, .cutShort, .cancelled: .unreachable
            case .unable: .unable
            case .refused(let refusal):
                refusal.status >= 500 || refusal.status == 429 ? .overloaded : .unsupported
            case .tooLong, .unusable: .unsupported
            }
    }
}

/// A temporary error with which the sender also answers requests for the layer itself, as a load balancer does while the
/// sender restarts. It says nothing about the delta.
struct SenderOutage: Error {
    let failure: UpstreamFailure
}

/// A refusal of a delta after which chunks may still save bytes.
struct MissingBase: Error {
    let reason: WholeLayerReason

    init?(_ status: DeltaStatus) {
        guard case .refused(let reason) = status, [.baseUnavailable, .noBase, .resumed].contains(reason)
        else {
            return nil
        }
        self.reason = reason
    }
}

extension WholeLayerReason {
    /// Creates the reason for a failure of the first request for a delta.
    /// - Throws: the error, if the sender could not be reached.
    init(ofRequest error: any Error) throws(UpstreamFailure) {
        if let outage = error as? SenderOutage { throw outage.failure }
        guard let failure = error as? UpstreamFailure else {
            self = WholeLayerReason(error)
            return
        }
        switch SenderFailure(failure) {
        case .unreachable: throw failure
        case .unable: self = .failed
        case .overloaded, .unsupported: self = .sourceHasNoDeltas
        }
    }
}
