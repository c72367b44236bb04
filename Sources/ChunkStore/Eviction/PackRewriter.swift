/// Compacts packs: copies their live records to the open pack and deletes the old file.
struct PackRewriter: Sendable {
    let environment: StoreEnvironment
    let index: StoreIndex
    let packFiles: PackFiles
    let blobWriter: BlobWriter

    /// A sealed pack is compacted when more than this fraction of it is dead.
    static let deadShare = 0.3
    /// The same threshold while space is short. Moving up to nine bytes to free one is better than evicting
    /// more.
    static let deadShareInNeed = 0.1
    /// Bytes of records moved per step, so that other writers can run in between.
    private static let stepBytes: Int64 = 4 << 20

    /// Implements `ChunkStore.rewritePacks`.
    /// - Parameter sealing: whether to include the open pack, which is sealed first if too much of it is
    ///   dead.
    func rewritePacks(sealing: Bool) async throws -> Int64 {
        var freed: Int64 = 0
        for pack in try await packs() where pack.sealed || sealing {
            if pack.deadShare > Self.deadShare { freed += try await rewrite(pack) }
        }
        return freed
    }

    /// Compacts packs until `wanted` bytes are freed or no pack is worth compacting.
    /// - Returns: the number of bytes freed.
    func rewritePacks(toFree wanted: Int64) async throws -> Int64 {
        var freed: Int64 = 0
        for pack in try await compactionCandidates() where freed < wanted { freed += try await rewrite(pack) }
        return freed
    }

    /// Returns the packs worth compacting while space is short, cheapest first.
    func compactionCandidates() async throws -> [PackRow] {
        // A pack's live records are on disk twice until the old pack is deleted.
        let free = try await environment.pool.run {
            try storing { () throws(FileError) in
                try self.environment.files.freeSpace(at: self.environment.layout.root)
            }
        }
        return try await packs()
            .filter { $0.deadShare > Self.deadShareInNeed && $0.live <= free }
            .sorted { $0.deadShare > $1.deadShare }
    }

    /// Returns the packs that contain no bytes of a quarantined blob.
    private func packs() async throws -> [PackRow] {
        let held = environment.quarantine.heldPacks
        return try await index.readers.read { try $0.packs() }.filter { !held.contains($0.id) }
    }

    private func sealOpenPack() async throws {
        try await index.writer.perform(prepare: { try $0.sealPack() }, apply: { _, _ in })
    }

    private func rewrite(_ pack: PackRow) async throws -> Int64 {
        if !pack.sealed { try await sealOpenPack() }
        while true {
            let step = try await index.readers.read { connection -> [(id: Int64, location: RecordLocation)] in
                var bytes: Int64 = 0
                return try connection.records(ofPack: pack.id).prefix { record in
                    defer { bytes += record.location.length }
                    return bytes < Self.stepBytes
                }
            }
            if step.isEmpty { break }
            try await move(step)
        }
        let dropped = try await index.writer.transaction { stage in
            // Records may have been appended between listing the pack and sealing it.
            guard let pack = try stage.connection.packs().first(where: { $0.id == pack.id }), pack.sealed
            else {
                return false
            }
            guard try stage.connection.records(ofPack: pack.id).isEmpty,
                !self.environment.quarantine.heldPacks.contains(pack.id)
            else { return false }
            try stage.dropPack(pack)
            return true
        } visible: { dropped in
            if dropped { self.blobWriter.events.send(.packRewritten(freed: pack.length - pack.live)) }
        }
        return dropped ? pack.length - pack.live : 0
    }

    /// Copies records to the open pack and updates their rows.
    private func move(_ records: [(id: Int64, location: RecordLocation)]) async throws {
        let copies = try await environment.pool.run {
            try records.map { record in
                (
                    id: record.id, location: record.location,
                    bytes: try self.packFiles.bytesIfThere(record.location)
                )
            }
        }
        // A read error may be transient. The quarantine keeps the pack of an original until that is known.
        for copy in copies where Int64(copy.bytes?.count ?? 0) < copy.location.length {
            let originals = try await index.readers.read { connection in
                try connection.blobs(usingRecord: copy.id).filter {
                    try connection.isOriginal($0, self.environment)
                }
            }
            for row in originals {
                try await blobWriter.dropDamaged(
                    row.digest, "its data in pack file \(copy.location.pack) cannot be read")
            }
        }
        try await index.writer.perform(
            cost: copies.reduce(0) { $0 + ($1.bytes?.count ?? 0) },
            prepare: { stage in
                try copies.map { copy in
                    // A corrupt record is moved unchanged. The next read detects and removes it.
                    (copy.id, copy.location, try stage.append(copy.bytes ?? []))
                }
            },
            apply: { stage, moved in
                for (id, old, new) in moved where try stage.connection.record(id) == old {
                    try stage.connection.moveRecord(id, to: new)
                }
            })
    }
}

extension PackRow {
    private var body: Int64 { max(1, length - Int64(PackWriter.headerCount)) }
    /// The size of the records that are no longer referenced.
    var dead: Int64 { body - live }
    fileprivate var deadShare: Double { Double(dead) / Double(body) }
}
