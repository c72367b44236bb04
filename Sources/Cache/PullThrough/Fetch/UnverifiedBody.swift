import ChunkStore
import HTTPFront
import Support
import Synchronization

/// A file that is sent while it is being verified. Each piece is verified before it is sent. Of a file without piece
/// states, the last bytes wait for its digest, so that no client mistakes a corrupt body for a complete one.
final class UnverifiedBody: BodyProducer {
    /// The number of bytes sent between two checks.
    private static let part = 4 * PieceStates.pieceLength

    private let object: StoredObject
    private let file: OpenFile
    private let comparison: FileVerification
    private let left: Mutex<Range<Int64>>

    init(_ object: StoredObject, _ file: OpenFile, _ comparison: FileVerification, range: Range<Int64>) {
        self.object = object
        self.file = file
        self.comparison = comparison
        left = Mutex(range)
    }

    func next() async throws -> BodyPart? {
        let left = left.withLock { $0 }
        guard !left.isEmpty else { return nil }
        let size = object.size
        let open = comparison.isPiecewise ? size : Holdback(total: size).limit(contiguousEnd: size)
        let isOpen = left.lowerBound < open
        let end = min(left.upperBound, (left.lowerBound / Self.part + 1) * Self.part, isOpen ? open : size)
        let isSound =
            if isOpen { await comparison.allows(left.lowerBound..<end) } else { await comparison.passes() }
        guard isSound else {
            throw StoreError.damaged(object.digest, what: "the cached file does not match its digest")
        }
        self.left.withLock { $0 = end..<left.upperBound }
        return .file(FileSlice(file: file, range: left.lowerBound..<end))
    }

    func cancelled() {}
}
