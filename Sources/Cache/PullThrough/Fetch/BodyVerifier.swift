import ChunkStore
import Support

/// The result of verifying a body. It is stored in the reference.
public struct VerificationResult: Sendable, Equatable {
    public var verification: Verification
    /// A Go module's `h1:` checksum.
    public var h1: String?
    /// Whether the body is authentic but a hostile archive, which the store must not split into chunks.
    public var isHostile: Bool

    public init(_ verification: Verification, h1: String? = nil, isHostile: Bool = false) {
        self.verification = verification
        self.h1 = h1
        self.isHostile = isHostile
    }
}

/// Verifies a body while it arrives: it sees every byte once and in order, then decides whether the body
/// matches its name. Each attempt uses a new verifier.
public protocol BodyVerifier: PrefixObserver {
    /// Called once, after the last byte. May wait a bounded time for an authority such as a checksum
    /// database.
    /// - Parameter file: the whole body; nil if it could not be kept on disk or in memory.
    /// - Throws: `FetchFailure.mismatch` if the bytes are wrong. They are then discarded.
    func conclude(size: Int64, source: Origin, file: FileSlice?) async throws -> VerificationResult
}

/// The verifier for a body that is named by its digest. It does nothing, because the ingest checks the body
/// against `FetchRequest.expected`.
public final class DigestVerifier: BodyVerifier {
    public init() {}
    public func observe(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws {}
    public var isQuick: Bool { true }
    public var needsBytes: Bool { false }
    public func conclude(size: Int64, source: Origin, file: FileSlice?) async throws -> VerificationResult {
        VerificationResult(.verified)
    }
}
