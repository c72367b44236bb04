/// The reason why a delta cannot be computed or applied. Parsing throws `WireError` instead.
package enum DeltaError: Error, Equatable, CustomStringConvertible {
    /// The delta has a format version that this release does not know.
    case newerFormat
    /// The delta is for another blob, or needs a base that was not offered.
    case wrongSubject
    /// The rebuilt bytes differ from the blob, beginning in the block at this offset.
    case mismatch(at: Int64)
    /// The delta, or the data that it expands to, exceeds a limit of the format.
    case tooLarge
    /// Fetching further chunks would cost more than the rest of the layer.
    case noSaving
    case noSpace
    case noMemory
    case failed(String)

    package var description: String {
        switch self {
        case .newerFormat: "the delta has a newer format; upgrade this node"
        case .wrongSubject: "the delta is for other layers than those requested"
        case .mismatch(let offset): "the rebuilt layer differs from the original at byte \(offset)"
        case .tooLarge: "the delta exceeds a size limit"
        case .noSaving: "the missing chunks are larger than the layer itself"
        case .noSpace: "not enough free disk space for temporary files"
        case .noMemory: "not enough memory for the delta; raise the node's memory limit"
        case .failed(let reason): reason
        }
    }
}
