extension PeerReply: CustomStringConvertible {
    package var description: String {
        switch self {
        case .ok(let bytes): "OK (\(bytes.count) bytes)"
        case .notCached: "not cached"
        case .denied(let reason): "denied: \(reason)"
        case .busy(let pause): "busy, retry in \(pause) ms"
        case .unsupported: "unsupported request"
        case .failed(let reason): "failed: \(reason)"
        }
    }
}
