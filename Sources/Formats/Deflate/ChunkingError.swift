/// The reason why a blob is not chunked. The blob then stays whole.
package enum ChunkingError: Error, Equatable, CustomStringConvertible {
    /// The data is compressed or has nothing to split.
    case notWorthwhile(BlobFormat)
    /// The data does not conform to its apparent format.
    case odd(String)
    /// The compressed bytes of a layer cannot be reproduced.
    case irreproducible(IrreproducibleLayer)
    /// The operation was interrupted.
    case stopped

    /// The error for a blob that was published with the instruction to stay whole.
    package static let told = ChunkingError.odd(
        "the blob is stored whole because it is a zip that is unsafe to extract, "
            + "or from which different tools may extract different files")

    package var description: String {
        switch self {
        case .notWorthwhile(let format): "\(format) data is not worth chunking"
        case .odd(let what): "not chunked: \(what)"
        case .irreproducible(let reason): "the layer cannot be reproduced: \(reason.text)"
        case .stopped: "chunking was interrupted"
        }
    }
}
