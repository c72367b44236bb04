import Support

/// Adds the content of `blobs/` and `packs/` to a new index. Blocks.
struct ContentRecovery {
    let index: SQLiteConnection
    let layout: StoreLayout
    let files: any FileSystem
    let now: Int64
    let watch: StartupMonitor

    private struct InPacks {
        /// The locations of the records that may be recipes.
        var recipes: [RecordLocation] = []
        /// The delta bases, by chunk number.
        var bases: [Int64: [ChunkID]] = [:]
    }

    /// Adds all content. The chunk numbers must already be in the index; chunks that are not found are
    /// deleted from it.
    func add() throws {
        try addFiles()
        let found = try addPacks()
        try index.run("DELETE FROM chunks WHERE record = 0")
        if !found.bases.isEmpty { try Schema.allow(.deltas, in: index) }
        try addRecipes(found)
        try index.setRebuilt(now)
    }

    private func addFiles() throws {
        for algorithm in DigestAlgorithm.allCases {
            let root = layout.blobs(of: algorithm)
            for directory in try names(in: root) {
                for digest in StoreLayout.digests(algorithm, named: try names(in: root + "/" + directory)) {
                    try watch.check()
                    // A power failure can leave an unsynced file empty.
                    guard let size = try files.size(at: layout.blob(digest)), size > 0 else { continue }
                    _ = try index.insertBlob(digest, size: size, location: .file, record: nil, now: now)
                }
            }
        }
    }

    private func names(in directory: String) throws(FileError) -> [String] {
        do { return try files.list(directory).sorted() } catch {
            if error.isNotFound { return [] }
            throw error
        }
    }

    private func addPacks() throws -> InPacks {
        var content = InPacks()
        for name in try names(in: layout.packs) {
            guard let id = StoreLayout.number(in: name, suffix: ".pack") else { continue }
            let file = try files.open(layout.pack(id), .read)
            let size = try files.size(of: file)
            try index.setPack(id, length: size, sealed: true)
            try PackScan(pack: id, file: file, size: size, files: files).walk { found in
                try watch.check()
                if found.mayBeRecipe {
                    content.recipes.append(found.location)
                } else {
                    try add(found.header, found.location, found.bases, &content)
                }
            }
        }
        return content
    }

    /// Adds a record as a chunk or a small object. Its bytes are verified later, on every read.
    private func add(
        _ header: PackRecord.Header, _ location: RecordLocation, _ bases: [ChunkID], _ content: inout InPacks
    ) throws {
        let chunk = try index.first(
            "SELECT number, record FROM chunks WHERE id = ?", .blob(header.digest.bytes)
        ) {
            (number: $0.integer(0), record: $0.integer(1))
        }
        if let chunk {
            if chunk.record != 0 {
                let plain = bases.isEmpty ? location : try index.record(chunk.record)
                if bases.isEmpty || content.bases[chunk.number] == nil, let plain {
                    try addTwin(header, plain)
                }
            }
            if chunk.record == 0 {
                try index.run(
                    "UPDATE chunks SET record = ? WHERE number = ?",
                    .integer(try index.insertRecord(location)),
                    .integer(chunk.number))
            } else if try content.bases[chunk.number] != nil || !isIntact(record: chunk.record) {
                // Prefer the later record, because the earlier one is corrupt or its delta bases may be gone.
                try index.moveRecord(chunk.record, to: location)
            } else {
                return
            }
            content.bases[chunk.number] = bases.isEmpty ? nil : bases
        } else if let known = try index.blob(header.digest) {
            // A repaired blob has two records until the pack with the corrupt one is compacted.
            guard bases.isEmpty, let record = known.record, try !isIntact(record: record) else { return }
            try index.moveRecord(record, to: location)
        } else if bases.isEmpty {
            _ = try index.insertBlob(
                header.digest, size: Int64(header.count), location: .record,
                record: try index.insertRecord(location), now: now)
        }
    }

    /// Adds a small object for a chunk that has a second record. That record may be a hosted blob with the same bytes,
    /// for which no reference is left if the catalog is lost too.
    private func addTwin(_ header: PackRecord.Header, _ location: RecordLocation) throws {
        guard try files.size(at: layout.hostedLog) != nil, try index.blob(header.digest) == nil else {
            return
        }
        _ = try index.insertBlob(
            header.digest, size: Int64(header.count), location: .record,
            record: try index.insertRecord(location),
            now: now)
    }

    private func isIntact(record: Int64) throws -> Bool {
        guard let location = try index.record(record) else { return false }
        let bytes = try PackFiles(files: files, layout: layout, openFiles: 1).bytesIfThere(location)
        return bytes.flatMap { PackRecord.decode($0) } != nil
    }

    /// Adds the latest recipe of each blob, unless the blob has a file or a chunk is missing.
    private func addRecipes(_ content: InPacks) throws {
        let packs = PackFiles(files: files, layout: layout, openFiles: 16)
        var highest = try index.lastChunk()
        for location in content.recipes.reversed() {
            try watch.check()
            guard let record = try packs.bytesIfThere(location), let header = PackRecord.header(record[...]),
                let (_, bytes) = PackRecord.decode(record)
            else { continue }
            guard let recipe = try? Recipe(decoding: bytes) else {
                var rest = content
                try add(header, location, [], &rest)
                continue
            }
            let numbers = recipe.chunks.compactMap { chunk -> Int64? in
                if case .number(let number) = chunk.name { number } else { nil }
            }
            highest = max(highest, numbers.max() ?? 0)
            guard try index.blob(recipe.blob) == nil, let runs = try runs(of: numbers, content.bases) else {
                continue
            }
            if let compression = recipe.compression { try Schema.allow(.init(of: compression), in: index) }
            let blob = try index.insertBlob(
                recipe.blob, size: recipe.size, location: .recipe, record: nil, now: now)
            try index.insertRecipe(blob: blob, record: location, runs: runs)
        }
        try skipChunkNumbers(through: highest)
    }

    /// Returns these chunk numbers together with their delta bases, or nil if any chunk is missing.
    private func runs(of numbers: [Int64], _ bases: [Int64: [ChunkID]]) throws -> ChunkRuns? {
        var all = numbers
        for id in Set(numbers.flatMap { bases[$0] ?? [] }) {
            guard let base = try index.chunk(id), bases[base.number] == nil else { return nil }
            all.append(base.number)
        }
        let runs = ChunkRuns(all)
        return try index.countChunks(in: runs) == runs.count ? runs : nil
    }

    /// Advances the chunk sequence past every number that a recipe on disk uses or that a running
    /// deduplication was assigned.
    private func skipChunkNumbers(through highest: Int64) throws {
        try index.run("DELETE FROM sqlite_sequence WHERE name = 'chunks'")
        try index.run("INSERT INTO sqlite_sequence VALUES ('chunks', ?)", .integer(highest + 1 << 20))
    }
}
