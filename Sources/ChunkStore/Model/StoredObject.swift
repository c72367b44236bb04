import Support

/// A stored blob that is ready to be read.
public struct StoredObject: Sendable {
    public enum Body: Sendable {
        /// The complete, verified bytes of a small object.
        case bytes([UInt8])
        /// A whole file, from byte 0 to `size`. It stays readable while it is retained, even after eviction.
        case file(OpenFile)
        /// A deduplicated blob, rebuilt as it is read.
        case recipe(any RecipeReader)
    }

    /// The largest object, in bytes, that is handled in memory on the calling thread.
    static let inMemoryLimit = 64 << 10

    public let digest: Digest
    /// The blob's size in bytes.
    public let size: Int64
    public let body: Body
    /// The pending verification, if the caller chose not to wait for it.
    public let comparison: FileVerification?

    public init(digest: Digest, size: Int64, body: Body, comparison: FileVerification? = nil) {
        self.digest = digest
        self.size = size
        self.body = body
        self.comparison = comparison
    }
}

/// Reads a deduplicated blob through its recipe. Every chunk is verified before its bytes are returned.
public protocol RecipeReader: Sendable {
    /// The blob's size in bytes.
    var size: Int64 { get }
    /// Reads `range`, which must lie within `0..<size`. Keeps working after the blob is evicted, as long as
    /// the reader is retained.
    /// - Throws: `StoreError.damaged` if a chunk fails verification.
    func read(_ range: Range<Int64>) async throws -> [UInt8]
}
