import Support
import Synchronization

/// The result of verifying all bytes of a blob.
enum BlobCheckResult: Sendable, Equatable {
    /// The states are those of a file that was hashed.
    case sound(states: PieceStates? = nil)
    case damaged(String)
    /// The blob was removed, deduplicated or moved during the check.
    case changed
    case stopped
}

/// A pending verification of a blob's file. It either runs through the whole file, shared by all concurrent requests for
/// the blob, or verifies the pieces that its reader asks for.
public final class FileVerification: Sendable {
    /// The file being verified. Its bytes are untrusted until their verification passes.
    let file: OpenFile
    private let verifyPieces: (@Sendable (Range<Int64>) async -> Bool)?
    private let result = Mutex<Result<BlobCheckResult, any Error>?>(nil)
    private let isDone = Signal()

    init(_ file: OpenFile, verifyPieces: (@Sendable (Range<Int64>) async -> Bool)? = nil) {
        self.file = file
        self.verifyPieces = verifyPieces
    }

    /// Whether a range can be verified without the rest of the file.
    package var isPiecewise: Bool { verifyPieces != nil }

    /// Waits until the whole file is verified.
    /// - Returns: false if the bytes do not match the digest or cannot be read.
    public func passes() async -> Bool {
        if let verifyPieces { return await verifyPieces(0..<Int64.max) }
        await isDone.wait()
        return !hasFailed
    }

    /// Returns whether a range may be sent to a reader that does not rely on it before it has the whole blob. That
    /// takes the verification of its pieces or, without those, that the running verification has not failed.
    package func allows(_ range: Range<Int64>) async -> Bool { await verifyPieces?(range) ?? !hasFailed }

    private var hasFailed: Bool {
        switch result.withLock({ $0 }) {
        case nil, .success(.sound): false
        case .success, .failure: true
        }
    }

    /// Waits for the result of a verification that is not piecewise.
    func finding() async throws -> BlobCheckResult {
        await isDone.wait()
        return try result.withLock { $0 }?.get() ?? .stopped
    }

    func end(_ result: Result<BlobCheckResult, any Error>) {
        self.result.withLock { $0 = result }
        isDone.fire()
    }
}
