import Support

/// The reason why a compressed layer cannot be reproduced from its files. Such a layer is stored unchanged.
public enum IrreproducibleLayer: Int, MetricLabel {
    /// No known encoder produces the layer's bytes.
    case encoder
    /// The layer has gzip members with different headers, or other data follows its members.
    case members
    /// The layer cannot be decompressed.
    case damaged
    /// The layer expands to more than `GzipSource.mostGrowth` times its size.
    case bomb
    /// The layer has more files than a recipe can list.
    case files
    /// The layer is compressed with zstd, whose encoders cannot be reproduced.
    case zstd

    package var text: String {
        switch self {
        case .encoder: "no supported compressor recreates the layer's exact bytes"
        case .members: "the layer has extra data after its first gzip stream"
        case .damaged: "the compressed data is corrupt"
        case .bomb: "the layer expands to more than \(GzipSource.mostGrowth) times its size"
        case .files: "too many files"
        case .zstd: "the layer is compressed with zstd"
        }
    }
}
