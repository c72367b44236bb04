import Support
import Synchronization

/// Reads the chunks of a deduplicated blob from packs.
///
/// The pack files stay open, so reading continues to work after the blob is evicted or its packs are
/// compacted. Every chunk is verified each time it is read from disk.
final class StoredChunks: Sendable {
    private struct Location {
        let number: Int64
        let id: ChunkID
        let record: RecordLocation
        let file: OpenFile
    }
    /// The number of cached delta bases. Neighboring chunks of a file share bases.
    private static let keptBases = 12

    private let blob: Digest
    private let chunkReader: ChunkReader
    /// In the order of the recipe.
    private let locations: [Location]
    /// The recipe's chunks and their delta bases.
    private let needed: [ChunkID: Location]
    private let bases = Mutex<[(id: ChunkID, bytes: [UInt8])]>([])

    /// In the order of the recipe.
    var ids: [ChunkID] { locations.map(\.id) }

    /// Looks up the chunks and opens their packs. Blocks.
    /// - Parameter rows: returns the recipe's chunks and their delta bases, by number.
    /// - Throws: `StoreError.damaged` if a chunk or a pack is missing.
    init(of recipe: Recipe, _ chunkReader: ChunkReader, rows: () throws -> [Int64: ChunkRow]) throws {
        blob = recipe.blob
        self.chunkReader = chunkReader
        let numbers = try recipe.chunks.map { chunk in
            guard case .number(let number) = chunk.name else {
                throw StoreError.damaged(
                    recipe.blob,
                    what:
                        "the chunk list needed to rebuild the deduplicated blob was not written for this store"
                )
            }
            return number
        }
        let found = try Self.find(rows, of: recipe.blob, chunkReader)
        locations = try numbers.map { number in
            guard let location = found[number] else {
                throw StoreError.damaged(
                    recipe.blob, what: "a part (chunk) of the deduplicated blob is missing from the store")
            }
            return location
        }
        needed = Dictionary(found.values.map { ($0.id, $0) }, uniquingKeysWith: { first, _ in first })
    }

    private static func find(
        _ rows: () throws -> [Int64: ChunkRow], of blob: Digest, _ chunkReader: ChunkReader
    ) throws -> [Int64: Location] {
        // Retry if a pack is compacted between looking up a chunk and opening its pack.
        for _ in 0..<8 {
            if let locations = try findOnce(try rows(), chunkReader) { return locations }
        }
        throw StoreError.damaged(
            blob, what: "a pack file that contains parts of the deduplicated blob is missing")
    }

    private static func findOnce(
        _ rows: [Int64: ChunkRow], _ chunkReader: ChunkReader
    ) throws -> [Int64: Location]? {
        var files: [Int64: OpenFile] = [:]
        var locations: [Int64: Location] = [:]
        for (number, row) in rows {
            let file: OpenFile
            if let open = files[row.record.pack] {
                file = open
            } else {
                do { file = try chunkReader.packFiles.file(row.record.pack) } catch {
                    if error.isNotFound { return nil }
                    throw StoreError(error)
                }
                files[row.record.pack] = file
            }
            locations[number] = Location(number: number, id: row.id, record: row.record, file: file)
        }
        return locations
    }

    /// Returns the bytes of the recipe's chunk at `index`. Blocks.
    /// - Throws: `StoreError.damaged`, after starting the removal of all blobs that use the corrupt chunk.
    func bytes(_ index: Int) throws -> [UInt8] {
        let location = locations[index]
        let record = try chunkReader.packFiles.bytes(location.record, of: location.file)
        let found = try DeltaRecord.decode(record) { try self.base($0) }
        return try checked(found, location)
    }

    /// Reads a delta base, which is never a delta itself.
    private func base(_ id: ChunkID) throws -> [UInt8]? {
        if let known = bases.withLock({ $0.first { $0.id == id }?.bytes }) { return known }
        guard let location = needed[id] else { return nil }
        let bytes = try checked(
            PackRecord.decode(try chunkReader.packFiles.bytes(location.record, of: location.file)), location)
        bases.withLock { bases in
            if bases.count == Self.keptBases { bases.removeFirst() }
            bases.append((id, bytes))
        }
        return bytes
    }

    private func checked(_ found: (digest: Digest, bytes: [UInt8])?, _ location: Location) throws -> [UInt8] {
        if let found, found.digest.bytes == location.id.bytes { return found.bytes }
        chunkReader.recipes.opener?.chunkIsDamaged(location.number)
        throw StoreError.damaged(
            blob,
            what:
                "deduplicated data in pack file \(location.record.pack) failed verification (chunk \(location.id))"
        )
    }
}
