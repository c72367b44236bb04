import Logging
import Support

extension SQLiteConnection {
    /// Returns the blob's references that match a `kept` pattern.
    func keptReferences(of row: BlobRow, _ environment: StoreEnvironment) throws(StoreError) -> [Reference] {
        let patterns = environment.configuration.kept.map { TextPattern($0) }
        if patterns.isEmpty { return [] }
        return try references(ofBlob: row.id).filter { reference in
            patterns.contains { $0.matches(reference.name.text) }
        }
    }

    /// Whether the blob cannot be fetched again: it is hosted, or a `kept` name points to it.
    func isOriginal(_ row: BlobRow, _ environment: StoreEnvironment) throws(StoreError) -> Bool {
        if environment.originals.isOriginal(row.digest) { return true }
        return try !keptReferences(of: row, environment).isEmpty
    }

    /// Whether the blob must be stored whole, so that one corrupt chunk cannot destroy several sole copies.
    func needsOwnFile(_ row: BlobRow, _ environment: StoreEnvironment) throws(StoreError) -> Bool {
        if environment.configuration.deduplicatesSoleCopies { return false }
        if environment.originals.isSoleCopy(row.digest) { return true }
        return try !keptReferences(of: row, environment).isEmpty
    }
}

extension BlobWriter {
    /// Preserves the bytes and `kept` names of an original whose row is about to be deleted. If the commit fails
    /// afterwards, the next read finds the blob damaged and this runs again.
    func quarantine(_ row: BlobRow, because reason: String, in stage: WriteStage) throws {
        let (connection, quarantine) = (stage.connection, environment.quarantine)
        let names = try connection.keptReferences(of: row, environment).map { QuarantineEntry.Name($0) }
        let record = try row.record.flatMap { try connection.record($0) }
        let recipe = try connection.recipe(blob: row.id)
        let chunks = try recipe.map { try connection.chunks(in: $0.runs) } ?? [:]
        quarantine.add(row.digest, reason: reason) { entry in
            entry.staysWhole = entry.staysWhole || row.staysWhole
            entry.names = entry.names.filter { old in !names.contains { $0.name == old.name } } + names
            if let record { entry.record = QuarantineEntry.Record(record) }
            guard let recipe else { return }
            entry.recipe = QuarantineEntry.Record(recipe.record)
            entry.chunks = chunks.values.sorted { $0.number < $1.number }.map {
                QuarantineEntry.Chunk(
                    number: $0.number, id: $0.id.description, record: QuarantineEntry.Record($0.record))
            }
        }
        if row.location == .file {
            quarantine.moveFile(of: row.digest)
            // The quarantine does not count against the capacity, so that a repair has room.
            stage.spaceFreed(row.size)
        } else if let record, let bytes = try? stage.packFiles.bytes(record), !bytes.isEmpty {
            // Without this copy, the record is still in its pack, which the entry protects.
            try? quarantine.write(bytes, to: quarantine.recordFile(row.digest))
        }
    }

    /// Raises the alarm for an original that was just quarantined.
    func reportQuarantined(_ digest: Digest) {
        let quarantine = environment.quarantine
        let names = quarantine.item(digest)?.entry.names.map(\.name) ?? []
        let push = names.first.map { " A queued push needs it and cannot be delivered until then (\($0))." }
        environment.logger.critical(
            "quarantined the pushed blob \(digest). Unless a peer has a replica, push it again, restore it from a backup, or copy an intact file to \(quarantine.file(digest)) and run `edgenode verify`.\(push ?? "")"
        )
    }
}

extension QuarantineEntry.Record {
    init(_ location: RecordLocation) {
        self.init(pack: location.pack, offset: location.offset, length: location.length)
    }

    /// Nil if the entry's file was damaged so that this cannot be a record.
    var location: RecordLocation? {
        guard (0...1 << 40).contains(offset), (0...Int64(2 * PackRecord.maximumCount)).contains(length)
        else { return nil }
        return RecordLocation(pack: pack, offset: offset, length: length)
    }
}
