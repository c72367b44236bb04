import Support

/// Remembers when files were last verified, so that reopening one does not verify it again. Entries may be
/// evicted.
struct RecentVerifications: Sendable {
    struct Comparison: Sendable {
        /// The file's stamp before the verification.
        let stamp: FileStamp?
        /// In milliseconds since 1970.
        let compared: Int64
    }
    /// Entries per generation. The older generation is dropped when the newer one is full.
    private static let limit = 32_768

    /// Keyed by the digest's hash value.
    private var newer: [Int: Comparison] = [:]
    private var older: [Int: Comparison] = [:]

    /// Returns nil if no verification is known.
    subscript(digest: Digest) -> Comparison? { newer[digest.hashValue] ?? older[digest.hashValue] }

    mutating func note(_ file: VerifiedFile) {
        if newer.count >= Self.limit { (older, newer) = (newer, [:]) }
        newer[file.object.digest.hashValue] = Comparison(stamp: file.stamp, compared: file.compared)
    }

    mutating func forget(_ digest: Digest) {
        newer[digest.hashValue] = nil
        older[digest.hashValue] = nil
    }
}
