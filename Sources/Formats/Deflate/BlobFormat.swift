/// The format of a blob, which determines how it is chunked.
package enum BlobFormat: Int, Sendable, CaseIterable {
    /// A zip archive, which is split at its entries.
    case zip = 1
    /// Uncompressed data, which is split by content-defined chunking.
    case uncompressed = 2
    /// Data in another compression format, in which chunking finds no duplicates.
    case compressed = 3
    /// A gzip stream such as a layer, which is decompressed and split at the files of its archive.
    case gzip = 4
}
