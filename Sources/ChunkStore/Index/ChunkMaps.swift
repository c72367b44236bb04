import Support

/// The directory `chunk-maps/`, which has the chunk numbers of each deduplicated hosted blob
/// (Sources/ChunkStore/store-format.md). With them, the blob survives the loss of both the index and the catalog. All
/// methods block.
struct ChunkMaps {
    private static let (entrySize, checksumSize) = (8 + ChunkID.byteCount, 8)

    let layout: StoreLayout
    let files: any FileSystem

    private func path(_ digest: Digest) -> String { layout.chunkMaps + "/" + digest.hex }

    /// Returns the blobs that have a map.
    func digests() throws(FileError) -> [Digest] {
        guard try files.size(at: layout.chunkMaps) != nil else { return [] }
        let names = try files.list(layout.chunkMaps).sorted()
        return DigestAlgorithm.allCases.flatMap { StoreLayout.digests($0, named: names) }
    }

    /// Whether the blob has a map of the right length.
    func has(_ digest: Digest, _ runs: ChunkRuns) throws(FileError) -> Bool {
        try files.size(at: path(digest)) == Int64(runs.count * Self.entrySize + Self.checksumSize)
    }

    /// Returns nothing if the map is unreadable or corrupt.
    func read(_ digest: Digest) -> [(number: Int64, id: ChunkID)] {
        guard let file = try? files.open(path(digest), .read), let size = try? files.size(of: file),
            let bytes = try? files.read(0..<size, of: file), bytes.count % Self.entrySize == Self.checksumSize
        else { return [] }
        let body = bytes.dropLast(Self.checksumSize)
        guard Digest(of: body).bytes.starts(with: bytes.suffix(Self.checksumSize)) else { return [] }
        return stride(from: 0, to: body.count, by: Self.entrySize).compactMap { start in
            let number = body[start..<start + 8].reversed().reduce(Int64(0)) { $0 << 8 | Int64($1) }
            return ChunkID(body[start + 8..<start + Self.entrySize]).map { (number, $0) }
        }
    }

    /// Writes a blob's map durably.
    func write(_ digest: Digest, _ runs: ChunkRuns, from connection: SQLiteConnection) throws(StoreError) {
        var map = WireWriter()
        for (number, chunk) in try connection.chunks(in: runs).sorted(by: { $0.key < $1.key }) {
            map.write(number)
            map.write(chunk.id.bytes)
        }
        let bytes = map.bytes + Digest(of: map.bytes).bytes.prefix(Self.checksumSize)
        try storing { () throws(FileError) in
            if try files.size(at: layout.chunkMaps) == nil {
                try files.makeDirectory(layout.chunkMaps)
                try files.synchronizeDirectory(layout.root)
            }
            let file = try files.open(path(digest), .create)
            try files.truncate(file, to: 0)
            try files.write(bytes, to: file, at: 0)
            try files.synchronize(file)
            try files.synchronizeDirectory(layout.chunkMaps)
        }
    }

    func remove(_ digest: Digest) throws(FileError) { try files.unlink(path(digest)) }
}
