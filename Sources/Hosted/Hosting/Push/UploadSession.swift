import ChunkStore
import NIOCore
import OCI
import PullThrough
import Support
import Synchronization

/// One blob upload to a hosted registry, from the first request to the one that names its digest.
package final class UploadSession: Sendable {
    /// The number of bytes buffered in memory before a file is created. Most configs and many layers are no
    /// larger.
    private static let bufferLimit = 64 << 10

    private struct State {
        /// The received bytes, until a file is needed.
        var buffered: [UInt8] = []
        var ingest: Ingest?
        var count: Int64 = 0
        /// The number of the current writer. A client that lost its connection may retry while the old
        /// request still waits for data.
        var writer = 0
        var lastUse = ContinuousClock.now
        var hasEnded = false
    }

    package let id: UploadID
    package let repository: Repository
    private let store: ChunkStore
    private let steps = AsyncMutex()
    private let state: Mutex<State>

    /// - Parameter parked: the partial upload left on disk, for example from before a restart.
    init(_ id: UploadID, of repository: Repository, in store: ChunkStore, parked: Ingest? = nil) {
        (self.id, self.repository, self.store) = (id, repository, store)
        let front = parked?.present.first.flatMap { $0.lowerBound == 0 ? $0.upperBound : nil }
        state = Mutex(State(ingest: parked, count: front ?? 0))
    }

    /// The number of bytes received.
    package var count: Int64 { state.withLock { $0.count } }
    var lastUse: ContinuousClock.Instant { state.withLock { $0.lastUse } }

    /// Makes the caller the only writer.
    /// - Returns: the writer number.
    func takeOver() async -> Int {
        // Taking the lock waits for any write in progress.
        await steps.locked {
            state.withLock { state in
                state.writer += 1
                state.lastUse = .now
                return state.writer
            }
        }
    }

    /// - Throws: `UploadSession.Ended`, or a store error. The earlier bytes are kept.
    package func append(_ bytes: ByteBuffer, by writer: Int) async throws {
        try await steps.locked {
            let (count, buffered, ingest) = try state.withLock { state -> (Int64?, [UInt8], Ingest?) in
                guard state.writer == writer, !state.hasEnded else { throw Ended() }
                state.lastUse = .now
                if state.ingest == nil, state.buffered.count + bytes.readableBytes <= Self.bufferLimit {
                    state.buffered += bytes.readableBytesView
                    state.count += Int64(bytes.readableBytes)
                    return (nil, [], nil)
                }
                return (state.count, state.buffered, state.ingest)
            }
            guard let count else { return }
            let file: Ingest
            if let ingest {
                file = ingest
            } else {
                file = try await store.beginUpload(id)
                try await file.write(buffered, at: 0)
                state.withLock { state in (state.ingest, state.buffered) = (file, []) }
            }
            try await file.write(BufferSource(buffer: bytes), at: count)
            state.withLock { $0.count = count + Int64(bytes.readableBytes) }
        }
    }

    /// Stores the blob durably under its references.
    /// - Throws: `StoreError.digestMismatch`, `UploadSession.Ended`, or another store error. The session ends
    ///   in that case too.
    package func finish(as digest: Digest, _ references: [Reference], by writer: Int) async throws -> Int64 {
        try await steps.locked {
            let (buffered, ingest, count) = try state.withLock { state -> ([UInt8], Ingest?, Int64) in
                guard state.writer == writer, !state.hasEnded else { throw Ended() }
                state.hasEnded = true
                defer { (state.buffered, state.ingest) = ([], nil) }
                return (state.buffered, state.ingest, state.count)
            }
            guard let ingest else {
                try await store.keep(buffered, expecting: digest, references: references, sync: true)
                return count
            }
            do {
                try ingest.setSize(count)
                _ = try await ingest.seal(as: digest)
                _ = try await ingest.publish(references)
            } catch {
                await ingest.abandon()
                throw error
            }
            return count
        }
    }

    /// Discards the received bytes.
    package func cancel() async { await steps.locked { await end()?.abandon() } }

    /// Closes the file but leaves it on disk, so that the next request can resume the upload.
    func park() async { await steps.locked { await end()?.park() } }

    /// Ends the session and returns its file, if it has one.
    private func end() -> Ingest? {
        state.withLock { state in
            (state.hasEnded, state.buffered) = (true, [])
            return state.ingest.take()
        }
    }

    /// The session has ended, or another request has become its writer.
    struct Ended: Error {}
}
