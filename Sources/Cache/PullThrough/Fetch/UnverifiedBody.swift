import ChunkStore
import HTTPFront
import Support
import Synchronization

/// A file that is sent while it is being verified against its digest. The last bytes wait for the result, so
/// that no client mistakes a corrupt body for a complete one.
final class UnverifiedBody: BodyProducer {
    /// The number of bytes sent between two checks of the verification status.
    private static let part: Int64 = 16 << 20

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
        let open = Holdback(total: object.size).limit(contiguousEnd: object.size)
        let isOpen = left.lowerBound < open
        let isSound = if isOpen { !comparison.hasFailed } else { await comparison.passes() }
        guard isSound else {
            throw StoreError.damaged(object.digest, what: "the cached file does not match its digest")
        }
        let end = min(left.upperBound, left.lowerBound + Self.part, isOpen ? open : object.size)
        self.left.withLock { $0 = end..<left.upperBound }
        return .file(FileSlice(file: file, range: left.lowerBound..<end))
    }

    func cancelled() {}
}
