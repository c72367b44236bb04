import ChunkStore
import Support

/// Copies a slice of a file into the store, and verifies it against its digest if one is given.
package struct BlobImporter: Sendable {
    private static let block: Int64 = 1 << 20

    let store: ChunkStore

    package init(_ store: ChunkStore) { self.store = store }

    /// Copies `slice` into a sealed ingest, which is complete and hashed but not yet published.
    ///
    /// An interrupted copy is parked if its digest is known, so that the next attempt resumes it.
    /// - Parameter progress: called repeatedly with the number of bytes just copied.
    /// - Throws: `StoreError.digestMismatch` if the bytes do not match; `.noSpace`; `FileBytes.Failure` if
    ///   the file cannot be read or ends early; `CancellationError`.
    package func copy(
        _ slice: FileSlice, expecting expected: Digest?, observer: (any PrefixObserver)? = nil,
        progress: @Sendable (Int64) -> Void
    ) async throws -> Ingest {
        var parked: Ingest?
        if let expected { parked = try await store.parkedIngest(expected: expected, observer: observer) }
        let ingest: Ingest
        if let parked {
            ingest = parked
        } else {
            ingest = try await store.beginIngest(expected: expected, size: slice.count, observer: observer)
        }
        do {
            if parked != nil { try ingest.setSize(slice.count) }
            var offset: Int64 = 0
            while offset < slice.count {
                try Task.checkCancellation()
                let end = min(slice.count, offset + Self.block)
                let start = slice.range.lowerBound
                let bytes = try await FileBytes.read(
                    FileSlice(file: slice.file, range: start + offset..<start + end))
                try await ingest.write(bytes, at: offset)
                progress(end - offset)
                offset = end
            }
            _ = try await ingest.seal()
            return ingest
        } catch {
            await ingest.park()
            throw error
        }
    }
}
