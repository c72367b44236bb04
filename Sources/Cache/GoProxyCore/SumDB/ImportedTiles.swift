import GoModule
import Synchronization

/// The tiles that running imports make temporarily available. Like any other tiles, they are untrusted until
/// verified.
final class ImportedTiles: Sendable {
    typealias Read = @Sendable (Tile) async -> [UInt8]?

    private let lenders = Mutex<[(id: Int, read: Read)]>([])

    /// Makes the tiles from `read` available while `body` runs.
    func lending<Result: Sendable>(_ read: @escaping Read, _ body: () async -> Result) async -> Result {
        let id = lenders.withLock { lenders in
            let id = (lenders.last?.id ?? 0) + 1
            lenders.append((id, read))
            return id
        }
        let result = await body()
        lenders.withLock { lenders in lenders.removeAll { $0.id == id } }
        return result
    }

    func tile(_ tile: Tile) async -> [UInt8]? {
        for lender in lenders.withLock({ $0 }) {
            if let hashes = await lender.read(tile), hashes.count == tile.byteCount { return hashes }
        }
        return nil
    }
}
