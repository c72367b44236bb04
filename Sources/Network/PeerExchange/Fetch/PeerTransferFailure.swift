/// The reason why a transfer from peers could not be completed. The bytes already received are kept.
package enum PeerTransferFailure: Error, Hashable, Sendable, CustomStringConvertible {
    /// None of the peers that have the body responds any more.
    case nobodyLeft(String)
    /// Nothing arrived before the timeout.
    case stalled
    /// Nothing arrived because the peers that have the body are busy.
    case busy
    /// No peer has more of the body or is fetching it from upstream.
    case orphaned
    case cancelled

    package var description: String {
        switch self {
        case .nobodyLeft(let reason): "no peer can serve the remaining data: \(reason)"
        case .orphaned: "no peer has the rest of the content or is fetching it from upstream"
        case .busy: "all peers that have the content are busy"
        case .stalled: "the transfer from peers stalled"
        case .cancelled: "the transfer was canceled"
        }
    }
}
