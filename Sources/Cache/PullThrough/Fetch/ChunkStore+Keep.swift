import ChunkStore
import Support

extension ChunkStore {
    /// Stores in-memory bytes in a pack or in a file of their own, depending on their size.
    /// - Parameter sync: as for `put`. Large objects are always durable when this returns.
    package func keep(_ bytes: [UInt8], as reference: Reference, sync: Bool) async throws {
        try await keep(bytes, expecting: Digest(of: bytes), references: [reference], sync: sync)
    }

    /// Stores bytes under a known digest, and writes all `references` in one commit: after a crash, either
    /// all of them exist or none does.
    /// - Throws: `StoreError.digestMismatch` if `bytes` do not match the digest.
    package func keep(
        _ bytes: [UInt8], expecting digest: Digest, references: [Reference], sync: Bool
    ) async throws {
        if bytes.count <= configuration.smallObjectLimit {
            try await put(bytes, expecting: digest, references: references, sync: sync)
            return
        }
        let ingest = try await beginIngest(expected: digest, size: Int64(bytes.count))
        do {
            try await ingest.write(bytes, at: 0)
            _ = try await ingest.seal()
            _ = try await ingest.publish(references)
        } catch {
            await ingest.abandon()
            throw error
        }
    }
}
