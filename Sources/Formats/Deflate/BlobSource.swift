/// Blocking random access to the bytes of a blob, for chunking.
package protocol BlobSource: Sendable {
    /// The size of the blob in bytes.
    var size: Int64 { get }
    /// Returns all bytes of `range`.
    /// - Throws: An error if the range cannot be read completely.
    func read(_ range: Range<Int64>) throws -> [UInt8]
}

/// A blob in memory.
package struct MemoryBlobSource: BlobSource {
    private let bytes: [UInt8]

    package init(_ bytes: [UInt8]) { self.bytes = bytes }

    package var size: Int64 { Int64(bytes.count) }

    package func read(_ range: Range<Int64>) throws -> [UInt8] {
        Array(bytes[Int(range.lowerBound)..<Int(range.upperBound)])
    }
}
