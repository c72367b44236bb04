import ChunkStore
import NIOCore
import NIOPosix
import Support
import Synchronization

/// Feeds a body to its verifier: from the ingest's hashing thread while the body is stored, and through
/// `feed` once it is relayed. Either way, the verifier sees each byte once and in order.
final class VerifierFeed: PrefixObserver {
    private struct State {
        var offset: Int64 = 0
        var isDetached = false
        /// Hashes a detached body, which the ingest no longer does.
        var hasher: DigestHasher?
        var hashed: Int64 = 0
        /// A copy of all bytes so far, for a detached body that is not named by its digest.
        var copy: MemoryFile?
    }

    let verifier: any BodyVerifier
    private let expected: Digest?
    private let state = Mutex(State())

    init(_ verifier: any BodyVerifier, expected: Digest?) {
        self.verifier = verifier
        self.expected = expected
    }

    var isQuick: Bool { verifier.isQuick }
    var needsBytes: Bool { verifier.needsBytes }

    /// The digest of the bytes passed to `feed`; nil while the ingest does the hashing.
    var digest: Digest? { state.withLock { $0.hasher?.finalize() } }

    /// The bytes passed to `feed`, for verifiers that need the whole body; nil if they could not be kept.
    var file: FileSlice? { state.withLock { $0.copy?.slice } }

    /// Receives bytes from the ingest. After `detach` they are ignored, because `feed` supplies them.
    func observe(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws {
        try state.withLock { state in
            guard !state.isDetached else { return }
            try verifier.observe(bytes, at: offset)
            state.offset = offset + Int64(bytes.count)
        }
    }

    /// Takes over from the ingest, and catches up on the bytes that it has not delivered yet.
    /// - Parameter end: the end of the processed bytes in the ingest.
    func detach(catchingUpWith ingest: Ingest?, upTo end: Int64) async throws {
        state.withLock { state in
            state.isDetached = true
            state.hasher = DigestHasher(expected?.algorithm ?? .sha256)
            state.copy = expected == nil ? MemoryFile() : nil
        }
        guard let ingest else { return }
        for start in stride(from: 0, to: end, by: 1 << 20) {
            let bytes = try await ingest.read(start..<min(start + 1 << 20, end))
            try await feed(ByteBuffer(bytes: bytes), at: start)
        }
    }

    /// Feeds the bytes at `offset`, after `detach`. The verifier runs on a separate thread. Bytes that it has
    /// already seen are skipped: a write that failed on a full disk may still have been hashed.
    func feed(_ bytes: ByteBuffer, at offset: Int64) async throws {
        try await NIOThreadPool.singleton.runIfActive {
            try self.state.withLock { state in
                let end = offset + Int64(bytes.readableBytes)
                try bytes.withUnsafeReadableBytes { raw in
                    if state.hashed < end, state.hasher != nil {
                        let known = max(0, Int(state.hashed - offset))
                        state.hasher?.update(UnsafeRawBufferPointer(rebasing: raw[known...]))
                        state.hashed = end
                    }
                    if state.copy?.append(raw) == false { state.copy = nil }
                    guard state.offset < end else { return }
                    let seen = max(0, Int(state.offset - offset))
                    try self.verifier.observe(
                        UnsafeRawBufferPointer(rebasing: raw[seen...]), at: state.offset)
                    state.offset = end
                }
            }
        }
    }
}

/// Adapts a `ByteBuffer` to the store's `ByteSource`.
package struct BufferSource: ByteSource {
    let buffer: ByteBuffer

    package init(buffer: ByteBuffer) { self.buffer = buffer }

    package var count: Int { buffer.readableBytes }
    package func withBytes<Result>(_ body: (UnsafeRawBufferPointer) throws -> Result) rethrows -> Result {
        try buffer.withUnsafeReadableBytes(body)
    }
}
