import Support

/// The result of one backup run (Sources/Hosted/backup-format.md).
package struct Snapshot: Sendable {
    /// The contents of a file in `snapshots/`.
    struct Document: Codable {
        /// In seconds since 1970.
        var time: Int64
        /// The digest of the blob with the records.
        var log: String
        /// The digest of each file of the data directory, by relative path.
        var files: [String: String]
        var local: LocalState
        /// The digests of the blobs that could not be saved.
        var missing: [String]
    }

    package let number: Int
    /// In seconds since 1970.
    package let time: Int64
    package let contents: NodeContents
    package let index: ContentIndex
    /// The files of the data directory, by relative path.
    package let files: [String: Digest]
    let log: Digest
    let missing: Set<Digest>

    /// The names that cannot be restored, because the node lacked one of their blobs.
    package var incompleteNames: [String] { index.names(needing: missing).map(\.name) }

    /// The total size of the blobs.
    package var byteCount: Int64 { index.blobs.values.reduce(0, &+) }
}
