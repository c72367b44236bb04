import ChunkStore
import PeerExchange
import Support

/// A cached blob as served to a peer.
struct CachedBody: LocalBody {
    let metadata: ContentMetadata
    let transfer: TransferKey
    private let object: StoredObject
    private let store: ChunkStore?

    /// - Parameters:
    ///   - store: nil for an object that is only in memory.
    ///   - transfer: the key of the download that fetched the bytes, for peers that started under that key.
    init(
        _ object: StoredObject, in store: ChunkStore? = nil, metadata: ContentMetadata, transfer: TransferKey
    ) {
        self.object = object
        self.store = store
        self.metadata = metadata
        self.transfer = transfer
    }

    var isComplete: Bool { true }
    var isFed: Bool { false }
    var present: [Range<Int64>] { object.size > 0 ? [0..<object.size] : [] }

    func read(_ range: Range<Int64>) async throws -> [UInt8] {
        if await object.comparison?.allows(range) == false {
            throw StoreError.damaged(object.digest, what: "the cached file does not match its digest")
        }
        if let bytes = readFromPageCache(range) { return bytes }
        return try await object.read(range)
    }

    /// Saves two switches between threads for each piece. Returns nil if the read would wait for the disk.
    private func readFromPageCache(_ range: Range<Int64>) -> [UInt8]? {
        guard case .file(let file) = object.body, range.lowerBound >= 0, range.upperBound <= object.size
        else {
            return nil
        }
        let bytes = [UInt8](unsafeUninitializedCapacity: range.count) { buffer, count in
            let target = UnsafeMutableRawBufferPointer(start: buffer.baseAddress, count: range.count)
            count = PosixFileSystem().readNow(from: file, into: target, at: range.lowerBound) ?? 0
        }
        return bytes.count == range.count ? bytes : nil
    }

    func pieceStates() async throws -> PieceStates? { try await store?.pieceStates(of: object.digest) }

    func waitForMore(than count: Int64, within timeout: Duration) async {}
}
